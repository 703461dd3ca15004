//! The choice of a boot loader from the firmware's options 60, 77, 93 and 175 (RFC 4578, RFC 3004, UEFI 2.10 24.7).

use dhcproto::v4::{Architecture, DhcpOption, DhcpOptions, Message, OptionCode, UnknownOption};
use serde::{Deserialize, Serialize};
use std::net::Ipv4Addr;

/// The option that encapsulates iPXE's own options.
const IPXE: u8 = 175;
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
    pub(crate) fn of(options: &DhcpOptions) -> Option<Firmware> {
        let user_class = match options.get(OptionCode::UserClass) {
            Some(DhcpOption::UserClass(class)) => class.as_slice(),
            _ => &[],
        };
        // The user class has a length prefix or, as iPXE writes it, none.
        let is_ipxe = user_class.ends_with(b"iPXE") || options.contains(OptionCode::from(IPXE));
        if is_ipxe {
            return Some(Firmware::Ipxe);
        }
        let Some(DhcpOption::ClassIdentifier(class)) = options.get(OptionCode::ClassIdentifier) else {
            return None;
        };
        let architecture = match options.get(OptionCode::ClientSystemArchitecture) {
            Some(DhcpOption::ClientSystemArchitecture(architecture)) => *architecture,
            _ => Architecture::X86_Bios,
        };
        match class {
            class if class.starts_with(b"HTTPClient") => Some(Firmware::Http(architecture)),
            class if class.starts_with(b"PXEClient") => Some(Firmware::Pxe(architecture)),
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
            Architecture::Arm64 | Architecture::Arm64_Http => Some(&loaders.arm64),
            _ => None,
        }
    }

    /// Adds to a reply the file to load from `server`, which serves HTTP on `port`.
    pub(crate) fn lead(self, reply: &mut Message, server: Ipv4Addr, port: u16, loaders: &Loaders) {
        let file = match (self, self.loader(loaders)) {
            (Firmware::Ipxe, _) => format!("http://{server}:{port}/boot/v1/ipxe"),
            (Firmware::Http(_), Some(loader)) => format!("http://{server}:{port}/boot/v1/files/{loader}"),
            (Firmware::Pxe(_), Some(loader)) => loader.to_owned(),
            (Firmware::Http(_) | Firmware::Pxe(_), None) => return,
        };
        reply.set_siaddr(server);
        if file.len() < 128 {
            reply.set_fname_str(&file);
        }
        let options = reply.opts_mut();
        options.insert(DhcpOption::BootfileName(file.into_bytes()));
        match self {
            Firmware::Ipxe => {
                let quick = UnknownOption::new(OptionCode::from(IPXE), NO_PROXY.to_vec());
                options.insert(DhcpOption::Unknown(quick));
            }
            // Without this option the firmware ignores the reply as meant for another client.
            Firmware::Http(_) => {
                options.insert(DhcpOption::ClassIdentifier(b"HTTPClient".to_vec()));
            }
            Firmware::Pxe(_) => {
                options.insert(DhcpOption::TFTPServerName(server.to_string().into_bytes()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn firmware(class: &[u8], user: &[u8], architecture: u16) -> Option<Firmware> {
        let mut options = DhcpOptions::new();
        if !class.is_empty() {
            options.insert(DhcpOption::ClassIdentifier(class.to_vec()));
        }
        if !user.is_empty() {
            options.insert(DhcpOption::UserClass(user.to_vec()));
        }
        options.insert(DhcpOption::ClientSystemArchitecture(Architecture(architecture)));
        Firmware::of(&options)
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
        assert_eq!(firmware(b"udhcp 1.35", b"", 0), None);
        assert_eq!(firmware(b"", b"", 0), None);
    }
}
