//! The configuration file of a new server: the one that packages install, with this server's settings filled in.

use super::Config;
use crate::private;
use anyhow::{Context, bail};
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::Path;

/// Each setting with a comment, behind a `#` where it is at its default.
pub const PACKAGED: &str = include_str!("../../packaging/onward.toml");

/// The one list that a new file may set. Its value is comma-separated.
pub const NAMES: &str = "http.names";

/// Whether a configuration sets a setting, given as `section.name` or `name`.
pub fn is_set(text: &str, setting: &str) -> bool {
    let Ok(table) = text.parse::<toml::Table>() else {
        return false;
    };
    match setting.split_once('.') {
        Some((section, name)) => table
            .get(section)
            .is_some_and(|section| section.get(name).is_some()),
        None => table.contains_key(setting),
    }
}

/// Sets these settings, given as `section.name` or `name`, on their lines in `template`, which may be commented out.
pub fn with(template: &str, settings: &[(&str, String)]) -> String {
    let mut section = String::new();
    let mut text = String::new();
    for line in template.lines() {
        let heading = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']'));
        if let Some(heading) = heading {
            section = format!("{heading}.");
        }
        let name = line
            .trim_start_matches('#')
            .split(" = ")
            .next()
            .unwrap_or_default();
        let setting = format!("{section}{name}");
        match settings.iter().find(|(known, _)| *known == setting) {
            Some((NAMES, names)) => text.push_str(&format!(
                "{name} = {}",
                toml::Value::from(Vec::from_iter(names.split(',')))
            )),
            Some((_, value)) => text.push_str(&format!("{name} = {}", toml::Value::from(value.as_str()))),
            None => text.push_str(line),
        }
        text.push('\n');
    }
    text
}

/// Whether `onward init` or `onward join` wrote this file, in which the addresses of a server with keys are in force.
pub fn is_of_init(text: &str) -> bool {
    let all_set = |settings: &[&str]| settings.iter().all(|setting| is_set(text, setting));
    // Earlier releases wrote the address into each section.
    let has_address = is_set(text, "address") || all_set(&["dns.listen", "ingress.listen"]);
    has_packaged_heading(text) && has_address && all_set(&["cluster", "http.listen", "peer.listen"])
}

/// Whether the file sets only what a package installs. The package of an earlier release has other comments and sections.
fn is_unedited(text: &str) -> bool {
    let settings = |text: &str| {
        let mut table = text.parse::<toml::Table>().ok()?;
        table.retain(|_, value| !is_empty_section(value));
        Some(table)
    };
    has_packaged_heading(text) && settings(text) == settings(PACKAGED)
}

fn is_empty_section(value: &toml::Value) -> bool {
    value
        .as_table()
        .is_some_and(|section| section.values().all(is_empty_section))
}

fn has_packaged_heading(text: &str) -> bool {
    PACKAGED.lines().next().is_some_and(|first| text.contains(first))
}

/// The configuration in an edited file; `None` if the file is missing, or still as a package installed it.
pub fn existing(path: &Path) -> anyhow::Result<Option<Config>> {
    match path
        .try_exists()
        .with_context(|| format!("cannot read {}", path.display()))?
    {
        true if !is_unedited(&super::text_of(path)?) => Config::read(path).map(Some),
        _ => Ok(None),
    }
}

/// The text with one address of this machine in the place of another, wherever a setting names it.
pub fn with_address(text: &str, from: IpAddr, to: IpAddr) -> String {
    let of_address = |c: char| c.is_ascii_hexdigit() || matches!(c, '.' | ':');
    let renamed = |word: &str| match (word.parse::<IpAddr>(), word.parse::<SocketAddr>()) {
        (Ok(address), _) if from == address => to.to_string(),
        (_, Ok(address)) if from == address.ip() => SocketAddr::new(to, address.port()).to_string(),
        _ => word.to_owned(),
    };
    let mut changed = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let mut rest = line;
        while !rest.is_empty() && !line.trim_start().starts_with('#') {
            let begins = rest.find(of_address).unwrap_or(rest.len());
            let (before, word) = rest.split_at(begins);
            let ends = word.find(|c| !of_address(c)).unwrap_or(word.len());
            let (word, after) = word.split_at(ends);
            changed.push_str(before);
            changed.push_str(&renamed(word));
            rest = after;
        }
        changed.push_str(rest);
    }
    changed
}

/// Writes the file of a new server, and returns its configuration. An existing file stays, unless it is still as a
/// package installed it.
pub fn write(path: &Path, settings: &[(&str, String)]) -> anyhow::Result<Config> {
    let file = path.display();
    let text = with(PACKAGED, settings);
    let mut config: Config = toml::from_str(&text).with_context(|| format!("cannot generate {file}"))?;
    config.check()?;
    match std::fs::read_to_string(path) {
        // The second case is the file of an earlier attempt.
        Ok(found) if is_unedited(&found) || found == text => {}
        Ok(_) => bail!("{file} already exists; move it, or choose another file with --config"),
        Err(error) if error.kind() == ErrorKind::NotFound => {}
        Err(error) => return Err(error).with_context(|| format!("cannot read {file}")),
    }
    private::write_configuration(path, &text).with_context(|| format!("cannot write {file}"))?;
    Ok(config)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Flags;
    use std::path::PathBuf;

    #[test]
    fn an_address_is_replaced_where_a_setting_names_it() {
        let text = "# at 10.0.0.2\nlisten = '10.0.0.2:7400' # or 10.0.0.20\nurl = 'http://10.0.0.2:7400'\nnames = ['10.0.0.2']\n";
        let to = "10.0.0.4".parse().expect("an address");
        let changed = with_address(text, "10.0.0.2".parse().expect("an address"), to);
        assert_eq!(
            changed,
            "# at 10.0.0.2\nlisten = '10.0.0.4:7400' # or 10.0.0.20\nurl = 'http://10.0.0.4:7400'\nnames = ['10.0.0.4']\n"
        );
        let six = with_address(
            "listen = '[fd00::2]:7400'",
            "fd00::2".parse().expect("an address"),
            "fd00::4".parse().expect("an address"),
        );
        assert_eq!(six, "listen = '[fd00::4]:7400'");
    }

    #[test]
    fn the_file_of_an_earlier_package_is_unedited() {
        let earlier = PACKAGED.replace("[offload]\n", "").replace("#keep = 7\n", "");
        assert!(earlier != PACKAGED && is_unedited(&earlier));
        assert!(!is_unedited(&PACKAGED.replace("#keep = 7", "keep = 7")));
        assert!(!is_unedited(&PACKAGED.replace("/var/lib/onward", "/srv/onward")));
    }

    #[test]
    fn a_new_file_is_complete_and_in_force() {
        let dir = std::env::temp_dir().join(format!("onward-template-{}", std::process::id()));
        let path = dir.join("new/onward.toml");
        let settings = [
            ("cluster", "north \"1\"".to_owned()),
            ("data_dir", dir.join("data").display().to_string()),
            ("dns.listen", "127.0.0.9:7453".to_owned()),
        ];
        let written = write(&path, &settings).expect("it is new");
        assert_eq!(
            Config::load(&Flags::file(path.clone())).expect("it is right"),
            written
        );
        assert_eq!(
            (&*written.cluster, &written.data_dir),
            ("north \"1\"", &dir.join("data"))
        );
        assert_eq!(written.dns.listen.to_string(), "127.0.0.9:7453");
        assert_eq!(written.ingress, Config::default().ingress);
        let text = std::fs::read_to_string(&path).expect("readable");
        assert_eq!(text.lines().count(), PACKAGED.lines().count());

        write(&path, &settings).expect("it is the same");
        let error = write(&path, &settings[..1]).expect_err("it is there").to_string();
        assert!(error.contains("already exists"), "{error}");
        std::fs::write(&path, PACKAGED).expect("writable");
        write(&path, &[("data_dir", "elsewhere".to_owned())]).expect("nobody has changed it");
        let config = Config::load(&Flags::file(path)).expect("it is right");
        assert_eq!(config.data_dir, PathBuf::from("elsewhere"));
        std::fs::remove_dir_all(&dir).expect("ours");
    }
}
