//! `onward https`: the certificates that the ingress presents.

use crate::shell::{
    Cell, Failure, Kind, Result, Session, Table, Tone, check_name, commands, exact, examples, printable, text,
};
use clap::Args;
use onward_api_client::wire::Time;
use onward_api_client::wire::certificates::{Certificate, GivenCertificate};
use std::path::{Path, PathBuf};

commands! {
    /// Commands on certificates.
    Command by run {
        /// List certificates and failed certificate orders
        #[command(visible_alias = "ls", after_help = examples!["https list", "https list -o wide   include hosts and failure reasons"])]
        List(()) => list,
        /// Upload a certificate for all nodes to serve; no automatic certificate is ordered for its hosts until it
        /// expires
        #[command(aliases = ["create", "add"], after_help = examples![
            "https put shop.example --certificate fullchain.pem --key privkey.pem",
            "https put shop.example --certificate both.pem",
        ])]
        Put(Put) => put,
        /// Renew a certificate now, regardless of its age or earlier failures
        #[command(after_help = examples!["https renew shop.example"])]
        Renew(Name) => renew,
        /// Remove a certificate; a new one is ordered if a route still needs it
        #[command(visible_alias = "rm", after_help = examples!["https remove shop.example --yes"])]
        Remove(Remove) => remove,
        /// Print the certificate of the internal CA, which issues certificates for hosts that have no other
        #[command(name = "ca", alias = "authority", after_help = examples!["https ca > ca.pem"])]
        Authority(()) => authority,
    }
}

/// Arguments of `https put`.
#[derive(Debug, Args)]
pub struct Put {
    /// A name for the certificate, such as its first host name
    name: String,
    /// A PEM file with the certificate and its chain
    #[arg(long, value_name = "FILE")]
    certificate: PathBuf,
    /// A PEM file with the private key, if the certificate file does not include it
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
}

/// Arguments of `https renew`.
#[derive(Debug, Args)]
pub struct Name {
    /// The name of the certificate
    name: String,
}

/// Arguments of `https remove`.
#[derive(Debug, Args)]
pub struct Remove {
    /// The name of the certificate
    name: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

fn state(certificate: &Certificate, now: Time) -> Cell {
    match (certificate.ends, &certificate.failure) {
        (Some(ends), _) if ends <= now => Cell::toned("expired", Tone::Bad),
        _ if certificate.begins.is_some_and(|begins| now < begins) => {
            Cell::toned("not valid yet", Tone::Fair)
        }
        (Some(_), Some(_)) => Cell::toned("not renewed", Tone::Fair),
        (Some(_), None) if certificate.directory.is_none() => Cell::toned("uploaded", Tone::Good),
        (Some(_), None) => Cell::toned("issued", Tone::Good),
        (None, Some(_)) => Cell::toned("failed", Tone::Bad),
        (None, None) => Cell::toned("ordered", Tone::Fair),
    }
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let now = session.now;
    let all = session
        .list(None, async |client, page| client.certificate_list(page).await)
        .await?;
    session.output.show(&all, |all| {
        let mut table = Table::new(&["NAME", "STATE", "EXPIRES", "NEXT ORDER"], &["HOSTS", "FAILURE"]);
        for it in &all.items {
            table.push(vec![
                Cell::from(&it.name),
                state(it, now),
                Cell::maybe(it.ends.map(exact)),
                Cell::maybe(it.ordered_at.map(exact)),
                Cell::from(it.hosts.join(",")),
                Cell::maybe(it.failure.as_ref()),
            ]);
        }
        table
    })
}

fn pem(file: &Path) -> Result<String> {
    let failed = |why: &dyn std::fmt::Display| Failure::usage(format!("{}: {why}", file.display()));
    let bytes = std::fs::read(file).map_err(|error| failed(&error))?;
    // A sequence of ASN.1, as DER and PKCS #12 begin.
    if matches!(bytes[..], [0x30, 0x80..=0xff, ..]) {
        return Err(failed(
            &"not a PEM file; convert it with `openssl x509`, `openssl pkey` or `openssl pkcs12 -nodes`",
        ));
    }
    text::decode(&bytes, None).map_err(|error| failed(&error))
}

async fn put(
    session: &mut Session<'_>,
    Put {
        name,
        certificate,
        key,
    }: Put,
) -> Result {
    check_name(session, Kind::Certificate, &name).await?;
    let given = GivenCertificate {
        key: pem(key.as_ref().unwrap_or(&certificate))?,
        certificate: pem(&certificate)?,
    };
    let done = session.client.certificate_upload(&name, &given).await?;
    for warning in &done.value.warnings {
        session
            .output
            .message(&format!("warning: {}", printable(warning)));
    }
    if !done.value.hosts.is_empty() {
        let hosts = printable(&done.value.hosts.join(", ")).to_string();
        session.output.message(&format!("the certificate covers {hosts}"));
    }
    session.output.done(&done, |done| match done.value.valid_from {
        Some(begins) => format!(
            "certificate `{name}` is stored but not yet valid; it will be served from {}",
            exact(begins)
        ),
        None => format!("certificate `{name}` installed at revision {}", done.revision),
    })
}

async fn renew(session: &mut Session<'_>, Name { name }: Name) -> Result {
    let done = session.client.certificate_renew(&name).await?;
    session.output.done(&done, |_| {
        format!("renewal of certificate `{name}` requested; check its status with `onward https list`")
    })
}

async fn remove(session: &mut Session<'_>, Remove { name, yes }: Remove) -> Result {
    session
        .output
        .confirm(&format!("remove certificate `{name}`"), yes)?;
    let done = session.client.certificate_remove(&name).await?;
    session.output.done(&done, |done| {
        format!("certificate `{name}` removed at revision {}", done.revision)
    })
}

async fn authority(session: &mut Session<'_>, (): ()) -> Result {
    let authority = session.client.ingress_authority().await?;
    session.output.show(&authority, |it| it.value.certificate.clone())
}
