//! `onward object storage`: storages for ZODB's programs.

use crate::shell::units::mib;
use crate::shell::{
    Cell, Details, Failure, Result, Session, Table, commands, count, duration, exact, examples, lasted,
    printable, size,
};
use clap::Args;
use onward_api_client::wire::storages::{Pack, Settings, Storage};
use std::time::Duration;

commands! {
    /// Commands on storages.
    StorageCommand by run_storage {
        /// List storages
        #[command(visible_alias = "ls", after_help = examples!["object storage list", "object storage list -o wide"])]
        List(()) => list,
        /// Show a storage
        #[command(name = "get", alias = "show", after_help = examples!["object storage get main"])]
        Show(Name) => show,
        /// Create a storage, or change its settings
        #[command(visible_alias = "create", alias = "add", after_help = examples![
            "object storage set main",
            "object storage set main --history 30d   keep old revisions for 30 days",
            "object storage set main --quota 10G --keep-unreferenced",
        ])]
        Set(Set) => set,
        /// Pack a storage: remove old revisions and unreferenced objects
        #[command(after_help = examples!["object storage pack main", "object storage pack main --older-than 7d"])]
        Pack(PackStorage) => pack,
        /// List the ZODB clients connected to a server
        #[command(name = "clients", alias = "programs", after_help = examples![
            "object storage clients",
            "object storage clients --server http://10.0.0.2:7400",
        ])]
        Programs(()) => programs,
        /// Drop a storage and all of its objects
        #[command(alias = "remove", alias = "delete", after_help = examples!["object storage drop old --yes"])]
        Drop(Drop) => drop_storage,
    }
}

/// The name of a storage.
#[derive(Debug, Args)]
pub struct Name {
    /// The name of the storage
    storage: String,
}

/// Arguments of `object storage set`.
#[derive(Debug, Args)]
pub struct Set {
    /// The name of the storage
    storage: String,
    /// Maximum total size of all revisions, such as 10G; 0 means unlimited
    #[arg(long = "quota", alias = "quota-mib", value_name = "SIZE", value_parser = mib::<u64>)]
    quota_mib: Option<u64>,
    /// How long to keep old revisions; 0 keeps them until you pack the storage
    #[arg(long, value_name = "TIME", value_parser = time)]
    history: Option<Duration>,
    /// Keep unreferenced objects when packing; `false` removes them
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    keep_unreferenced: Option<bool>,
}

/// Arguments of `object storage pack`.
#[derive(Debug, Args)]
pub struct PackStorage {
    /// The name of the storage
    storage: String,
    /// Remove only revisions that were superseded more than this long ago
    #[arg(long, value_name = "TIME", value_parser = duration)]
    older_than: Option<Duration>,
}

/// Arguments of `object storage drop`.
#[derive(Debug, Args)]
pub struct Drop {
    /// The name of the storage
    storage: String,
    /// Skip the confirmation prompt
    #[arg(short, long)]
    yes: bool,
}

fn time(text: &str) -> std::result::Result<Duration, String> {
    match text {
        "0" => Ok(Duration::ZERO),
        text => duration(text),
    }
}

async fn list(session: &mut Session<'_>, (): ()) -> Result {
    let storages = session
        .list(None, async |client, page| client.storage_list(page).await)
        .await?;
    session.output.show(&storages, |storages| {
        let mut table = Table::new(
            &["NAME", "OBJECTS", "SIZE", "LAST COMMIT", "STATE"],
            &["REVISIONS", "TID", "PACKED"],
        );
        for storage in &storages.items {
            table.push(vec![
                Cell::from(&storage.name),
                Cell::from(storage.objects),
                Cell::from(size(storage.bytes)),
                Cell::from(storage.last_commit.map(exact).unwrap_or_default()),
                Cell::from(state(storage)),
                Cell::from(storage.revisions),
                Cell::from(&storage.tid),
                Cell::from(&storage.packed),
            ]);
        }
        table
    })
}

fn state(storage: &Storage) -> &'static str {
    match (storage.importing, storage.packing) {
        (true, _) => "importing",
        (_, true) => "packing",
        _ => "ready",
    }
}

async fn show(session: &mut Session<'_>, Name { storage }: Name) -> Result {
    let storage = session.client.storage_get(&storage).await?;
    session.output.show(&storage, |storage| {
        let storage = &storage.value;
        let Settings {
            quota_mib,
            history_s,
            keep_unreferenced,
        } = storage.settings;
        let quota = quota_mib.map_or_else(|| "none".to_owned(), |mib| size(mib << 20));
        let history = history_s.map_or_else(
            || "kept until you pack the storage".to_owned(),
            |seconds| lasted(seconds.saturating_mul(1000)),
        );
        let packed = Some(&storage.packed).filter(|tid| tid.bytes().any(|digit| digit != b'0'));
        let packed = packed.map_or("never packed", String::as_str);
        Details::default()
            .field("name", &storage.name)
            .field("state", state(storage))
            .field("objects", storage.objects)
            .field("revisions", storage.revisions)
            .field("size", size(storage.bytes))
            .field("last transaction", &storage.tid)
            .field("last commit", storage.last_commit.map(exact).unwrap_or_default())
            .field("packed up to", packed)
            .field("history", history)
            .field("quota", quota)
            .field(
                "unreferenced",
                if keep_unreferenced {
                    "kept"
                } else {
                    "removed when packing"
                },
            )
    })
}

async fn set(session: &mut Session<'_>, set: Set) -> Result {
    let mut settings = match session.client.storage_get(&set.storage).await {
        Ok(storage) => storage.value.settings,
        Err(error) if error.is_not_found() => Settings::default(),
        Err(error) => return Err(Failure::from(error)),
    };
    if let Some(mib) = set.quota_mib {
        settings.quota_mib = Some(mib).filter(|mib| *mib > 0);
    }
    if let Some(history) = set.history {
        settings.history_s = Some(history.as_secs()).filter(|seconds| *seconds > 0);
    }
    settings.keep_unreferenced = set.keep_unreferenced.unwrap_or(settings.keep_unreferenced);
    let done = session.client.storage_put(&set.storage, &settings).await?;
    session.output.done(&done, |done| {
        format!(
            "storage `{}` configured at revision {}",
            set.storage, done.revision
        )
    })
}

async fn programs(session: &mut Session<'_>, (): ()) -> Result {
    let programs = session.client.storage_programs().await?;
    session.say_whose();
    session
        .output
        .show_list(&programs, &programs.value.programs, |programs| {
            let mut table = Table::new(&["STORAGE", "ADDRESS", "LABEL", "SINCE"], &["READ ONLY"]);
            for program in &programs.value.programs {
                table.push(vec![
                    Cell::from(&program.storage),
                    Cell::from(&program.address),
                    Cell::from(printable(&program.label)),
                    Cell::from(exact(program.since)),
                    Cell::from(if program.read_only { "yes" } else { "no" }),
                ]);
            }
            table
        })
}

async fn pack(session: &mut Session<'_>, PackStorage { storage, older_than }: PackStorage) -> Result {
    let pack = Pack {
        older_than_s: older_than.unwrap_or_default().as_secs(),
    };
    let done = session.client.storage_pack(&storage, &pack).await?;
    session.output.done(&done, |_| {
        format!("packing storage `{storage}`; check its progress with `onward object storage show {storage}`")
    })
}

async fn drop_storage(session: &mut Session<'_>, Drop { storage, yes }: Drop) -> Result {
    let about = session.client.storage_get(&storage).await?.value;
    let what = format!(
        "drop storage `{storage}` and its {}",
        count(about.objects, "object")
    );
    session.output.confirm(&what, yes)?;
    let done = session.client.storage_drop(&storage).await?;
    session.output.done(&done, |done| {
        format!("storage `{storage}` dropped at revision {}", done.revision)
    })
}
