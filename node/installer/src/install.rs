//! Writes the running system to the disks.
//!
//! Each disk has partitions for BIOS, UEFI, `/boot` and LVM. The last two are mirrored if there are two disks, and LVM is inside
//! LUKS if the system is encrypted. The volume group has the volumes `system` and `data`.

use crate::configuration::{self, Volumes};
use crate::inspect::device;
use crate::protocol::{Encryption, Job};
use crate::session::Session;
use crate::shell::{query, run, run_with};
use anyhow::{Context, Result};
use onward_statemachine::machines::provisioning::{Disk, Kind, Report};
use std::fs;
use std::path::Path;
use uuid::Uuid;

pub(crate) const TARGET: &str = "/target";
pub(crate) const LUKS_NAME: &str = "onward";
const LUKS_DEVICE: &str = "/dev/mapper/onward";
const PARTITIONS: &str = "label: gpt\nsize=1MiB, type=21686148-6449-6E6F-744E-656564454649\nsize=512MiB, type=uefi\nsize=1GiB\ntype=linux\n";
const ESP: u32 = 2;
const BOOT: u32 = 3;
const LVM: u32 = 4;
const BOOT_UUID_PREFIX: u64 = u64::from_be_bytes(*b"onwardbt");

/// Runs a line in which no word has a space.
fn tool(line: &str) -> Result<()> {
    run(&Vec::from_iter(line.split(' ')))
}

fn partition(disk: &Disk, number: u32) -> String {
    let separator = if disk.name.ends_with(|c: char| c.is_ascii_digit()) {
        "p"
    } else {
        ""
    };
    format!("{}{separator}{number}", device(disk))
}

/// Closes what an installation has opened.
pub(crate) fn release_disks() -> Result<()> {
    if !Path::new(TARGET).exists() {
        return Ok(());
    }
    if query(&["mountpoint", TARGET], "").is_ok() {
        run(&["umount", "--recursive", TARGET])?;
    }
    tool("udevadm settle")?;
    tool("dmsetup remove_all")?;
    tool("udevadm settle")?;
    tool("mdadm --stop --scan")
}

pub(crate) fn install(session: &Session, job: &Job, disks: &[Disk]) -> Result<()> {
    let step = |text| session.step(job, text);
    let plan = &job.task.plan;
    let is_new = job.task.kind == Kind::Install;
    let group = format!("onward{}", plan.layout);
    fs::create_dir_all(TARGET)?;
    if let Some(Encryption { sss, .. }) = &job.encryption {
        query(&["clevis", "encrypt", "sss", sss], "test")
            .context("encryption requires every server to be reachable; nothing was written")?;
    }
    if is_new {
        session.report(job, Report::Writing)?;
        step("partitioning the disks")?;
        disks.iter().try_for_each(create_partitions)?;
    } else {
        step("opening the data volume")?;
    }
    let open = |number| match plan.disks.len() {
        1 => Ok(partition(&disks[0], number)),
        _ => mirror(disks, number, is_new),
    };
    let (boot, container) = (open(BOOT)?, open(LVM)?);
    if let Some(encryption) = &job.encryption {
        step("encrypting the disks")?;
        encrypt(&container, encryption)?;
    }
    let mut physical = container.as_str();
    if plan.key_generation.is_some() {
        // For a new system, this proves that it will unlock when it boots.
        tool(&format!("clevis luks unlock -d {container} -n {LUKS_NAME}"))?;
        physical = LUKS_DEVICE;
    }
    if is_new {
        step("creating the volumes")?;
        create_volumes(
            physical,
            &group,
            disks.iter().map(|disk| disk.bytes).min().unwrap_or_default(),
        )?;
    } else {
        tool(&format!(
            "lvchange --devices {physical} --activate y {group}/system {group}/data"
        ))
        .context("the disks do not have the system that Onward installed; no volume was changed")?;
        session.report(job, Report::Writing)?;
    }

    step("copying the system")?;
    // A reinstallation keeps this UUID. The boot loader of a disk that has replaced one of the mirror still looks for it.
    let boot_uuid = Uuid::from_u64_pair(BOOT_UUID_PREFIX, plan.layout.0).to_string();
    tool(&format!("mkfs.ext4 -q -F /dev/{group}/system"))?;
    tool(&format!("mkfs.ext4 -q -F -U {boot_uuid} {boot}"))?;
    mount(&format!("/dev/{group}/system"), "")?;
    mount(&boot, "/boot")?;
    mount(&format!("/dev/{group}/data"), "/data")?;
    tool(&format!(
        "unsquashfs -quiet -no-progress -data-queue 32 -frag-queue 32 -force -dest {TARGET} /run/onward/system.squashfs"
    ))?;

    step("configuring the system")?;
    let uuid = |device: &str| {
        query(
            &["blkid", "--probe", "--match-tag=UUID", "--output=value", device],
            "",
        )
    };
    let volumes = Volumes {
        group,
        boot_uuid,
        luks_uuid: plan.key_generation.map(|_| uuid(&container)).transpose()?,
    };
    configuration::write(session, job, &volumes)?;

    step("installing the boot loaders")?;
    install_boot_loaders(disks)?;
    release_disks()?;
    step("restarting from the disk")
}

fn mount(source: &str, path: &str) -> Result<()> {
    fs::create_dir_all(format!("{TARGET}{path}"))?;
    tool(&format!("mount {source} {TARGET}{path}"))
}

fn create_partitions(disk: &Disk) -> Result<()> {
    let device = device(disk);
    run_with(
        &[
            "sfdisk",
            "--quiet",
            "--lock",
            "--wipe=always",
            "--wipe-partitions=always",
            &device,
        ],
        PARTITIONS,
    )?;
    tool("udevadm settle")
}

fn mirror(disks: &[Disk], number: u32, is_new: bool) -> Result<String> {
    let array = format!("/dev/md{number}");
    let members = Vec::from_iter(disks.iter().map(|disk| partition(disk, number)));
    if is_new {
        // Every block is written before it is read, so the mirror is redundant immediately, without a resync.
        tool(&format!(
            "mdadm --create {array} --run --level=1 --raid-devices=2 --metadata=1.2 --homehost=any --assume-clean {}",
            members.join(" ")
        ))?;
        return Ok(array);
    }
    // By UUID, which includes a disk that has replaced a failed one.
    let about = members
        .iter()
        .find_map(|member| query(&["mdadm", "--examine", "--export", member], "").ok())
        .unwrap_or_default();
    let uuid = about
        .lines()
        .find_map(|line| line.strip_prefix("MD_UUID="))
        .context("the disks have no mirror; no volume was changed")?;
    tool(&format!("mdadm --assemble {array} --run --uuid={uuid}"))?;
    Ok(array)
}

fn encrypt(device: &str, Encryption { recovery_key, sss }: &Encryption) -> Result<()> {
    // The key has 160 random bits, so a slow derivation would add nothing.
    run_with(
        &[
            "cryptsetup",
            "luksFormat",
            "--batch-mode",
            "--type=luks2",
            "--pbkdf=pbkdf2",
            "--pbkdf-force-iterations=1000",
            "--key-file=-",
            device,
        ],
        recovery_key,
    )?;
    run_with(
        &[
            "clevis", "luks", "bind", "-f", "-k", "-", "-d", device, "sss", sss,
        ],
        recovery_key,
    )
}

fn create_volumes(physical: &str, group: &str, disk_bytes: u64) -> Result<()> {
    let system_mebibytes = ((disk_bytes >> 20) / 4).clamp(3 << 10, 40 << 10);
    tool(&format!("wipefs --all --quiet {physical}"))?;
    tool(&format!("vgcreate --devices {physical} --yes {group} {physical}"))?;
    tool(&format!(
        "lvcreate --devices {physical} --yes --name system --size {system_mebibytes}m {group}"
    ))?;
    tool(&format!(
        "lvcreate --devices {physical} --yes --name data --extents 100%FREE {group}"
    ))?;
    tool(&format!("mkfs.ext4 -q -F /dev/{group}/data"))
}

/// Each disk boots on its own under either firmware. The firmware's boot order stays, so that the network remains first.
fn install_boot_loaders(disks: &[Disk]) -> Result<()> {
    let grub = format!("grub-install --boot-directory={TARGET}/boot --locales= --fonts= --themes=");
    let esp = |index: usize| format!("{TARGET}/run/esp{index}");
    for (index, disk) in disks.iter().enumerate() {
        tool(&format!("{grub} --target=i386-pc {}", device(disk)))?;
        tool(&format!("mkfs.vfat -F 32 {}", partition(disk, ESP)))?;
        mount(&partition(disk, ESP), &format!("/run/esp{index}"))?;
    }
    tool(&format!(
        "{grub} --target=x86_64-efi --efi-directory={} --bootloader-id=debian --uefi-secure-boot --force-extra-removable --no-nvram",
        esp(0)
    ))?;
    (1..disks.len()).try_for_each(|index| tool(&format!("cp -r {}/EFI {}", esp(0), esp(index))))
}
