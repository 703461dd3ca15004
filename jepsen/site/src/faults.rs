//! The faults that strike during an operation. Each ends by itself after a few seconds.

use crate::host::Host;
use crate::operator::pause;
use crate::site::Site;
use crate::timeline::Topic;
use rand::RngExt;
use rand::rngs::ChaCha8Rng;
use rand::seq::IndexedRandom;
use std::fs;
use std::os::unix::fs::MetadataExt;

/// The longest faults outlast the 10 seconds after which an app fails over.
const DURATION_MS: std::ops::Range<u64> = 2_000..14_000;
/// Many commands take less than a second.
const DELAYS_MS: [std::ops::Range<u64>; 2] = [100..700, 700..4_000];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fault {
    Kill,
    Power,
    Partition,
    FullDisk,
    MissingDirectory,
    WrongClock,
}

impl Fault {
    pub const ALL: [Fault; 6] = [
        Fault::Kill,
        Fault::Power,
        Fault::Partition,
        Fault::FullDisk,
        Fault::MissingDirectory,
        Fault::WrongClock,
    ];

    pub fn name(self) -> &'static str {
        match self {
            Fault::Kill => "kill",
            Fault::Power => "power",
            Fault::Partition => "partition",
            Fault::FullDisk => "full-disk",
            Fault::MissingDirectory => "missing-directory",
            Fault::WrongClock => "wrong-clock",
        }
    }

    /// `homes` has the host of each of [`Site::apps_with_data`]. Most faults strike there.
    pub async fn strike(
        self,
        site: &Site<'_>,
        homes: &[&Host<'_>],
        mut random: ChaCha8Rng,
    ) -> anyhow::Result<()> {
        let index = random.random_range(0..homes.len());
        let any = *site.nodes().choose(&mut random).expect("there are nodes");
        let at_home = self == Fault::MissingDirectory || random.random_bool(0.6);
        let host = site.host(if at_home { homes[index].number } else { any.number });
        let duration = random.random_range(DURATION_MS);
        let delay = DELAYS_MS.choose(&mut random).expect("not empty").clone();
        pause(random.random_range(delay)).await;
        let name = format!("{} on host {}", self.name(), host.number);
        site.timeline.note(Topic::Fault, format!("{name} begins"));
        match self {
            Fault::Kill | Fault::Power => {
                host.is_held.set(true);
                if self == Fault::Kill {
                    host.kill();
                } else {
                    host.cut_power();
                }
                pause(duration).await;
                host.is_held.set(false);
            }
            Fault::Partition => {
                for other in site
                    .nodes()
                    .into_iter()
                    .filter(|other| other.number != host.number)
                {
                    site.network.cut(host.number, other.number).await?;
                    site.network.cut(other.number, host.number).await?;
                }
                pause(duration).await;
                site.network.heal().await?;
            }
            Fault::FullDisk => {
                host.set_full(true)?;
                pause(duration).await;
                host.set_full(false)?;
            }
            Fault::MissingDirectory => hide(host, &site.apps_with_data()[index].holder(), duration).await?,
            Fault::WrongClock => {
                let ahead_ms = *[-3_600_000, -20_000, 20_000, 3_600_000]
                    .choose(&mut random)
                    .expect("not empty");
                site.timeline
                    .note(Topic::Fault, format!("the clock is {} s ahead", ahead_ms / 1000));
                site.was_clock_ahead
                    .set(site.was_clock_ahead.get() || ahead_ms > 0);
                host.set_clock(ahead_ms)?;
                host.kill();
                pause(duration).await;
                host.set_clock(0)?;
            }
        }
        site.timeline.note(Topic::Fault, format!("{name} ends"));
        Ok(())
    }
}

/// Reboots a host on which the volume of an app is then mounted late.
async fn hide(host: &Host<'_>, app: &str, duration_ms: u64) -> anyhow::Result<()> {
    let (directory, volume) = (host.apps_dir().join(app), host.disk.join("volume"));
    host.cut_power();
    // The operation may have moved the app or wiped the host.
    let Ok(metadata) = fs::metadata(&directory) else {
        return Ok(());
    };
    fs::rename(&directory, &volume)?;
    fs::create_dir(&directory)?;
    std::os::unix::fs::chown(&directory, Some(metadata.uid()), Some(metadata.gid()))?;
    pause(duration_ms).await;
    // If other data has taken the place, the checks decide whether that was right.
    if volume.exists() && fs::rename(&volume, &directory).is_err() {
        fs::rename(
            &volume,
            host.disk.join(format!("volume-{}", rand::random::<u32>())),
        )?;
    }
    Ok(())
}
