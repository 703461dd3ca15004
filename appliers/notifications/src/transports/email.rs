//! Plain-text mail over SMTP.

use super::http;
use crate::message::{Message, Origin, label, timing};
use lettre::message::Mailbox;
use lettre::message::header::{ContentType, HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Tls, TlsParameters};
use lettre::{AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use onward_statemachine::alarms::Spec;
use reqwest::Url;

#[derive(PartialEq)]
enum Security {
    Tls,
    StartTls,
    None,
}

struct Server {
    host: String,
    port: u16,
    security: Security,
}

fn server(spec: &Spec) -> Result<Server, String> {
    let expected = "`url`: expected `smtp://HOST[:PORT]` for STARTTLS, `smtps://HOST[:PORT]` for TLS, or `smtp://HOST[:PORT]?tls=none`";
    let url = Url::parse(spec.url.as_deref().unwrap_or_default()).map_err(|_| expected)?;
    let url = http::without_login(url)?;
    let (security, port) = match (url.scheme(), url.query()) {
        ("smtps", None) => (Security::Tls, 465),
        ("smtp", None) => (Security::StartTls, 587),
        ("smtp", Some("tls=none")) => (Security::None, 25),
        _ => return Err(expected.to_owned()),
    };
    Ok(Server {
        host: url
            .host_str()
            .ok_or(expected)?
            .trim_matches(['[', ']'])
            .to_owned(),
        port: url.port().unwrap_or(port),
        security,
    })
}

fn mailbox(text: &str) -> Result<Mailbox, String> {
    text.parse()
        .map_err(|_| format!("`{}` is not a valid email address", text.escape_debug()))
}

pub(super) fn check(spec: &Spec) -> Result<(), String> {
    if server(spec)?.security == Security::None && spec.secret.is_some() {
        return Err("Onward does not send a password without TLS; remove `?tls=none` from `url`".to_owned());
    }
    if spec.secret.is_some() && spec.user.is_none() {
        return Err("`secret` requires `user`".to_owned());
    }
    spec.from
        .iter()
        .chain(&spec.to)
        .try_for_each(|address| mailbox(address).map(drop))
}

fn body(message: &Message, origin: &Origin) -> String {
    let (listed, omissions) = message.listed(origin);
    let paragraphs = listed.into_iter().map(|it| {
        let link = origin.link(it.alarm.object.as_deref());
        format!("{}: {}\n({})\n{link}\n", label(it), it.alarm.text, timing(it))
    });
    Vec::from_iter(paragraphs.chain(omissions)).join("\n")
}

fn compose(spec: &Spec, message: &Message, origin: &Origin) -> Result<lettre::Message, String> {
    let from = mailbox(spec.from.as_deref().unwrap_or_default())?;
    // Many mail systems discard a repeated message by its ID.
    let id = format!("<{}.{}@{}>", message.id(), origin.cluster_id, from.email.domain());
    // RFC 3834: no out-of-office replies.
    let automatic = HeaderValue::new(
        HeaderName::new_from_ascii_str("Auto-Submitted"),
        "auto-generated".to_owned(),
    );
    let mut mail = lettre::Message::builder()
        .from(from)
        .subject(message.subject(origin))
        .message_id(Some(id))
        .raw_header(automatic)
        .header(ContentType::TEXT_PLAIN);
    for address in &spec.to {
        mail = mail.to(mailbox(address)?);
    }
    mail.body(body(message, origin))
        .map_err(|error| format!("cannot compose the mail: {error}"))
}

pub(super) async fn send(
    spec: &Spec,
    password: Option<&str>,
    message: &Message,
    origin: &Origin,
) -> Result<(), String> {
    let Server { host, port, security } = server(spec)?;
    let failed = |error: lettre::transport::smtp::Error| {
        let cause = http::cause(&error);
        let code = error.status().map(|code| format!("{code} ")).unwrap_or_default();
        let hint = if cause.contains("STARTTLS is not supported") {
            "; use `smtps://`, or add `?tls=none` to send without encryption"
        } else {
            ""
        };
        format!("cannot send mail through {host}:{port}: {code}{cause}{hint}")
    };
    let tls = match security {
        Security::Tls => Tls::Wrapper(TlsParameters::new(host.clone()).map_err(failed)?),
        Security::StartTls => Tls::Required(TlsParameters::new(host.clone()).map_err(failed)?),
        Security::None => Tls::None,
    };
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&host)
        .port(port)
        .tls(tls);
    if let Some((user, password)) = spec.user.as_ref().zip(password) {
        transport = transport.credentials(Credentials::new(user.clone(), password.to_owned()));
    }
    let transport = transport.build::<Tokio1Executor>();
    transport
        .send(compose(spec, message, origin)?)
        .await
        .map(drop)
        .map_err(failed)
}
