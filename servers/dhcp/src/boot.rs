//! The choice of a boot loader from the firmware's options 60, 77, 93 and 175 (RFC 4578, RFC 3004, UEFI 2.10 24.7).

use crate::reply::Reply;
use crate::request::{Request, code};
use dhcproto::v4::Architecture;
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;

/// U-Boot on 64-bit ARM, which starts programs of UEFI too.
const U_BOOT_ARM64: Architecture = Architecture(0x16);
/// The iPXE option not to wait for another server's answer.
const NO_PROXY: [u8; 3] = [176, 1, 1];

/// The boot loaders that firmware loads first, as file names below `boot/`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Loaders {
    /// The loader file for BIOS, served over TFTP.
    pub bios: String,
    /// The loader file for UEFI on 64-bit x86.
    pub x86_64: String,
    /// The loader file for UEFI on 64-bit ARM.
    pub arm64: String,
}

impl Default for Loaders {
    fn default() -> Self {
        Loaders {
            bios: "undionly.kpxe".to_owned(),
            x86_64: "ipxe-x86_64.efi".to_owned(),
            arm64: "ipxe-arm64.efi".to_owned(),
        }
    }
}

/// The kind of firmware that wants to boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Firmware {
    /// iPXE, which takes a script over HTTP.
    Ipxe,
    /// UEFI, which loads over HTTP.
    Http(Architecture),
    /// PXE, which loads over TFTP.
    Pxe(Architecture),
}

impl Firmware {
    /// The firmware that sent a request; `None` for an operating system.
    pub(crate) fn of(request: &Request) -> Option<Firmware> {
        // The user class has a length prefix or, as iPXE writes it, none.
        let user_class = request.option(code::USER_CLASS).unwrap_or_default();
        if user_class.ends_with(b"iPXE") || request.option(code::IPXE).is_some() {
            return Some(Firmware::Ipxe);
        }
        let class = String::from_utf8_lossy(request.option(code::VENDOR_CLASS)?);
        // The first of a list; without one, the class has it: `PXEClient:Arch:00007:UNDI:003016`.
        let listed = request
            .option(code::ARCHITECTURE)
            .and_then(|list| list.first_chunk());
        let named = || class.split(':').nth(2)?.parse().ok();
        let architecture = listed
            .copied()
            .map(u16::from_be_bytes)
            .or_else(named)
            .map(Architecture);
        match class.split(':').next()? {
            class if class.starts_with("HTTPClient") => {
                Some(Firmware::Http(architecture.unwrap_or(Architecture::X86_Bios)))
            }
            class if class.starts_with("PXEClient") => {
                Some(Firmware::Pxe(architecture.unwrap_or(Architecture::X86_Bios)))
            }
            class if class.starts_with("U-Boot.armv8") => Some(Firmware::Pxe(U_BOOT_ARM64)),
            class if class.starts_with("U-Boot") => {
                architecture.filter(|is| *is == U_BOOT_ARM64).map(Firmware::Pxe)
            }
            _ => None,
        }
    }

    /// The file name of this firmware's loader.
    pub(crate) fn loader(self, loaders: &Loaders) -> Option<&str> {
        let (Firmware::Http(architecture) | Firmware::Pxe(architecture)) = self else {
            return None;
        };
        match architecture {
            Architecture::X86_Bios => Some(&loaders.bios),
            // 64-bit firmware also sends 9 (RFC 4578 has the numbers swapped).
            Architecture::X64 | Architecture::BC | Architecture::X64_Http | Architecture::BC_Http => {
                Some(&loaders.x86_64)
            }
            Architecture::Arm64 | Architecture::Arm64_Http | U_BOOT_ARM64 => Some(&loaders.arm64),
            _ => None,
        }
    }

    /// Adds to a reply the file to load from `server`, which serves HTTP on `port`.
    pub(crate) fn lead(self, reply: &mut Reply, server: Ipv4Addr, port: u16, loaders: &Loaders) {
        let file = match (self, self.loader(loaders)) {
            (Firmware::Ipxe, _) => format!("http://{server}:{port}/boot/v1/ipxe"),
            (Firmware::Http(_), Some(loader)) => format!("http://{server}:{port}/boot/v1/files/{loader}"),
            (Firmware::Pxe(_), Some(loader)) => loader.to_owned(),
            (Firmware::Http(_) | Firmware::Pxe(_), None) => return,
        };
        reply.message.set_siaddr(server);
        if file.len() < 128 {
            reply.message.set_fname_str(&file);
        }
        match self {
            Firmware::Ipxe => {
                reply.set(code::BOOT_FILE, file);
                reply.set(code::IPXE, NO_PROXY);
            }
            Firmware::Http(_) => {
                reply.set(code::BOOT_FILE, file);
                // Without this option the firmware ignores the reply as meant for another client.
                reply.set(code::VENDOR_CLASS, "HTTPClient");
            }
            // Some ROMs read these up to a zero, whatever their length is.
            Firmware::Pxe(_) => {
                reply.set(code::TFTP_SERVER, format!("{server}\0"));
                reply.set(code::BOOT_FILE, format!("{file}\0"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::tests::discover;

    fn firmware(class: &[u8], user: &[u8], architecture: u16) -> Option<Firmware> {
        let architecture = architecture.to_be_bytes();
        let options = [
            (code::VENDOR_CLASS, class),
            (code::USER_CLASS, user),
            (code::ARCHITECTURE, &architecture),
        ];
        Firmware::of(&discover(&options))
    }

    #[test]
    fn firmware_is_told_apart() {
        for (class, user, architecture, loader) in [
            (
                &b"PXEClient:Arch:00000:UNDI:002001"[..],
                &b""[..],
                0,
                Some("undionly.kpxe"),
            ),
            (
                b"PXEClient:Arch:00007:UNDI:003016",
                b"",
                7,
                Some("ipxe-x86_64.efi"),
            ),
            (
                b"PXEClient:Arch:00009:UNDI:003016",
                b"",
                9,
                Some("ipxe-x86_64.efi"),
            ),
            (
                b"PXEClient:Arch:00011:UNDI:003016",
                b"",
                11,
                Some("ipxe-arm64.efi"),
            ),
            (
                b"HTTPClient:Arch:00016:UNDI:003001",
                b"",
                16,
                Some("ipxe-x86_64.efi"),
            ),
            (
                b"HTTPClient:Arch:00019:UNDI:003001",
                b"",
                19,
                Some("ipxe-arm64.efi"),
            ),
            (b"U-Boot.armv8", b"", 22, Some("ipxe-arm64.efi")),
            (b"PXEClient:Arch:00006:UNDI:003016", b"", 6, None),
        ] {
            let found = firmware(class, user, architecture);
            assert_eq!(
                found.expect("it boots").loader(&Loaders::default()),
                loader,
                "{architecture}"
            );
        }
        for user in [&b"iPXE"[..], b"\x04iPXE"] {
            assert_eq!(firmware(b"PXEClient", user, 7), Some(Firmware::Ipxe));
        }
        let by_class = discover(&[(code::VENDOR_CLASS, b"PXEClient:Arch:00011:UNDI:003000")]);
        assert_eq!(Firmware::of(&by_class), Some(Firmware::Pxe(Architecture::Arm64)));
        assert_eq!(firmware(b"udhcp 1.35", b"", 0), None);
        assert_eq!(firmware(b"", b"", 0), None);
    }
}
