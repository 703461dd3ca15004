//! Language runtimes for apps that are built and run outside of containers.
//!
//! A release records a version. Each node finds an installation of the same release series, or installs one with micromamba,
//! and links its programs into `runtimes/LANGUAGE-SERIES/bin`. That directory selects one version without shadowing other
//! programs, and has the same path on all nodes, so a build that refers to it can be copied between them.

use crate::{BUILD_TIME, BuildError};
use onward_runner_detect::{Language, Requirement};
use onward_runner_git::Locks;
use onward_runner_host::environment;
use onward_runner_host::launch::Launch;
use onward_runner_host::logs::with_tail;
use onward_runner_host::user::User;
use onward_statemachine::deployments::builds::Runtime;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

const PROBE_TIMEOUT: Duration = Duration::from_secs(20);
/// The subdirectory for installations by micromamba.
const INSTALLED: &str = "installed";
/// Marks a complete installation.
const COMPLETE: &str = ".complete";

/// How the installations of a language are found.
struct Toolchain {
    /// The first is the interpreter or compiler.
    programs: &'static [&'static str],
    /// A script that prints the version of the program `$1` and the path of its real executable. Version managers put
    /// wrappers on `PATH` that depend on `HOME`, which differs for apps.
    probe: &'static str,
    /// Directories below the server user's home that have one subdirectory for each version.
    managed: &'static [&'static str],
    conda: &'static str,
}

fn toolchain(language: Language) -> Toolchain {
    match language {
        Language::Python => Toolchain {
            programs: &["python3", "python"],
            probe: r#""$1" -c 'import sys; print("%d.%d.%d" % sys.version_info[:3]); print(sys.executable)'"#,
            managed: &[".pyenv/versions", ".local/share/uv/python"],
            conda: "python",
        },
        Language::Node => Toolchain {
            programs: &["node", "npm", "npx", "corepack"],
            probe: r#""$1" -e 'console.log(process.versions.node); console.log(process.execPath)'"#,
            managed: &[".nvm/versions/node"],
            conda: "nodejs",
        },
        Language::Go => Toolchain {
            programs: &["go", "gofmt"],
            probe: r#""$1" env GOVERSION && echo "$("$1" env GOROOT)/bin/go""#,
            managed: &["sdk"],
            conda: "go-nocgo",
        },
        Language::Rust => Toolchain {
            programs: &["rustc", "cargo", "rustdoc"],
            probe: r#""$1" --version && echo "$("$1" --print sysroot)/bin/rustc""#,
            managed: &[".rustup/toolchains"],
            conda: "rust",
        },
        Language::Ruby => Toolchain {
            programs: &["ruby", "gem", "bundle"],
            probe: r#""$1" -e 'puts RUBY_VERSION, RbConfig.ruby'"#,
            managed: &[".rbenv/versions"],
            conda: "ruby",
        },
        Language::Php => Toolchain {
            programs: &["php"],
            probe: r#""$1" -r 'echo PHP_VERSION, "\n", PHP_BINARY;'"#,
            managed: &[],
            conda: "php",
        },
    }
}

/// The leading components that compatible versions share.
fn series(language: Language, version: &str) -> String {
    let count = if language == Language::Node { 1 } else { 2 };
    Vec::from_iter(version.split('.').take(count)).join(".")
}

struct Installation {
    version: String,
    executable: PathBuf,
}

/// The runtimes of this node.
#[derive(Debug)]
pub struct Runtimes {
    directory: PathBuf,
    /// By language.
    locks: Locks,
}

impl Runtimes {
    pub fn new(directory: PathBuf) -> Self {
        Runtimes {
            directory,
            locks: Locks::default(),
        }
    }

    /// The version to use for a requirement: the one that a container would get, or else the first suitable one on this node.
    pub async fn choose(
        &self,
        requirement: &Requirement,
        user: &User,
        may_install: bool,
    ) -> Result<String, BuildError> {
        let language = requirement.language;
        let _lock = self.locks.get(language.id()).lock_owned().await;
        let usual = Requirement {
            tested: None,
            ..requirement.clone()
        };
        for wanted in [requirement.preferred(), usual.preferred()] {
            let is_wanted = |version: &str| {
                series(language, version) == series(language, &wanted) && requirement.accepts(version)
            };
            if let Ok(found) = self.find(language, user, is_wanted).await {
                return Ok(found.version);
            }
            // Any other version that is here may be too new for the app's dependencies.
            if may_install && requirement.tested.as_ref() == Some(&wanted) {
                match self.install(language, &wanted, user).await {
                    Ok(found) if requirement.accepts(&found.version) => return Ok(found.version),
                    Ok(_) => {}
                    Err(error) => tracing::warn!(%error, "choosing another version of the language"),
                }
            }
        }
        let rejected = match self
            .find(language, user, |version| requirement.accepts(version))
            .await
        {
            Ok(found) => return Ok(found.version),
            Err(rejected) => rejected,
        };
        if may_install {
            return Ok(self.install(language, &usual.preferred(), user).await?.version);
        }
        let mut wanted = format!("{language} {}", requirement.constraint)
            .trim_end()
            .to_owned();
        if let Some(file) = &requirement.file {
            wanted += &format!(" (from {file})");
        }
        Err(missing(&wanted, &rejected, user))
    }

    /// The directory with the programs of a release's runtime.
    pub async fn bin(
        &self,
        runtime: &Runtime,
        user: &User,
        may_install: bool,
    ) -> Result<PathBuf, BuildError> {
        let language = Language::parse(&runtime.language).ok_or_else(|| {
            BuildError::Runtime(format!(
                "this node does not support the language `{}`",
                runtime.language
            ))
        })?;
        let wanted = series(language, &runtime.version);
        let is_compatible = |version: &str| series(language, version) == wanted;
        let bin = self.directory.join(format!("{}-{wanted}/bin", language.id()));
        let _lock = self.locks.get(language.id()).lock_owned().await;
        let linked = probe(language, &bin.join(toolchain(language).programs[0]), user).await;
        if linked.is_some_and(|found| is_compatible(&found.version)) {
            return Ok(bin);
        }
        let found = match self.find(language, user, is_compatible).await {
            Ok(found) => found,
            Err(_) if may_install => self.install(language, &wanted, user).await?,
            Err(rejected) => return Err(missing(&format!("{language} {wanted}"), &rejected, user)),
        };
        link(language, &found.executable, &bin)
            .map_err(BuildError::io(format!("cannot create {}", bin.display())))?;
        Ok(bin)
    }

    /// The first installation that `user` can run and that has an acceptable version, or else the versions that exist.
    async fn find(
        &self,
        language: Language,
        user: &User,
        accepts: impl Fn(&str) -> bool,
    ) -> Result<Installation, BTreeSet<String>> {
        let mut rejected = BTreeSet::new();
        for program in self.candidates(language) {
            match probe(language, &program, user).await {
                Some(found) if accepts(&found.version) => return Ok(found),
                found => rejected.extend(found.map(|found| found.version)),
            }
        }
        Err(rejected)
    }

    /// The programs that may be installations of a language, in order of preference.
    fn candidates(&self, language: Language) -> Vec<PathBuf> {
        let Toolchain {
            programs, managed, ..
        } = toolchain(language);
        let on_path = Vec::from_iter(std::env::split_paths(&environment::path()));
        let home = std::env::home_dir().unwrap_or_default();
        let installed =
            entries(&self.directory.join(INSTALLED)).filter(|prefix| prefix.join(COMPLETE).exists());
        let prefixes = managed
            .iter()
            .flat_map(|directory| entries(&home.join(directory)))
            .chain([PathBuf::from("/usr/local/go")])
            .chain(installed);
        let directories = on_path
            .iter()
            .cloned()
            .chain(prefixes.map(|prefix| prefix.join("bin")));
        let mut candidates = Vec::from_iter(directories.map(|directory| directory.join(programs[0])));
        // Such as `python3.12` and `php8.2`.
        let is_versioned = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let suffix = name.strip_prefix(programs[0]).unwrap_or_default();
            !suffix.is_empty() && suffix.chars().all(|c| c.is_ascii_digit() || c == '.')
        };
        candidates.extend(
            on_path
                .iter()
                .flat_map(|directory| entries(directory))
                .filter(is_versioned),
        );
        let mut seen = BTreeSet::new();
        candidates.retain(|program| program.canonicalize().is_ok_and(|real| seen.insert(real)));
        candidates
    }

    async fn install(
        &self,
        language: Language,
        version: &str,
        user: &User,
    ) -> Result<Installation, BuildError> {
        let Toolchain { programs, conda, .. } = toolchain(language);
        let failed = |why: String| {
            BuildError::Runtime(format!(
                "cannot install {language} {version} with micromamba: {why}"
            ))
        };
        if !environment::has_program("micromamba", &environment::path(), Path::new("/")) {
            return Err(failed("micromamba is not installed on this node".to_owned()));
        }
        let prefix = self
            .directory
            .join(format!("{INSTALLED}/{}-{version}", language.id()));
        if !prefix.join(COMPLETE).exists() {
            tracing::info!(%language, version, "installing a language runtime");
            // An interrupted installation leaves a partial directory.
            let _ = tokio::fs::remove_dir_all(&prefix).await;
            let mut command = environment::program("micromamba");
            command
                .args([
                    "create",
                    "--yes",
                    "--quiet",
                    "--override-channels",
                    "--channel",
                    "conda-forge",
                    "--prefix",
                ])
                .arg(&prefix)
                .arg(format!("{conda}={version}"))
                .env("PATH", environment::path())
                .env("MAMBA_ROOT_PREFIX", self.directory.join("micromamba"))
                .stdin(Stdio::null())
                .kill_on_drop(true);
            let output = tokio::time::timeout(BUILD_TIME, command.output()).await;
            let output = output
                .map_err(|_| failed(format!("timed out after {} minutes", BUILD_TIME.as_secs() / 60)))?
                .map_err(BuildError::io("cannot run micromamba"))?;
            if !output.status.success() {
                return Err(failed(with_tail("the installation failed", &output.stderr)));
            }
            fs::write(prefix.join(COMPLETE), "")
                .map_err(BuildError::io("cannot record the installed runtime"))?;
        }
        let found = probe(language, &prefix.join("bin").join(programs[0]), user).await;
        found.ok_or_else(|| failed(format!("user `{}` cannot run the installed program", user.name())))
    }
}

fn missing(wanted: &str, rejected: &BTreeSet<String>, user: &User) -> BuildError {
    let found = if rejected.is_empty() {
        "none".to_owned()
    } else {
        Vec::from_iter(rejected.iter().map(String::as_str)).join(", ")
    };
    BuildError::Runtime(format!(
        "the app requires {wanted}, which is not installed on this node (versions available to user `{}`: {found}); install it on the nodes, request another version, or let Onward install runtimes with `onward settings set apps.install_runtimes=true`",
        user.name()
    ))
}

/// The entries of a directory in reverse order of their names, which usually puts later versions first.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    BTreeSet::from_iter(entries.map(|entry| entry.path()))
        .into_iter()
        .rev()
}

async fn probe(language: Language, program: &Path, user: &User) -> Option<Installation> {
    let launch = Launch::new(user, BTreeMap::<String, String>::new());
    let script = ["/bin/sh", "-c", toolchain(language).probe, "sh"];
    let mut words = launch.words.iter().map(String::as_str).chain(script);
    let mut command = environment::program(words.next()?);
    command
        .args(words)
        .arg(program)
        .current_dir("/")
        .env_clear()
        .envs(&launch.env)
        .envs(std::env::home_dir().map(|home| ("HOME", home)))
        .stdin(Stdio::null())
        .kill_on_drop(true);
    let output = tokio::time::timeout(PROBE_TIMEOUT, command.output())
        .await
        .ok()?
        .ok()?;
    parse_probe(&String::from_utf8_lossy(&output.stdout))
        .filter(|found| output.status.success() && found.executable.is_file())
}

fn parse_probe(output: &str) -> Option<Installation> {
    let (first, executable) = output.trim().split_once('\n')?;
    let version = first.trim_start_matches(|c: char| !c.is_ascii_digit());
    let version = version.split(|c: char| !c.is_ascii_digit() && c != '.').next()?;
    (!version.is_empty()).then(|| Installation {
        version: version.to_owned(),
        executable: executable.into(),
    })
}

/// Links an installation's programs into `bin`. The interpreter comes last, because it marks the directory as complete.
fn link(language: Language, executable: &Path, bin: &Path) -> io::Result<()> {
    fs::create_dir_all(bin)?;
    for directory in bin.ancestors().take(3) {
        fs::set_permissions(directory, Permissions::from_mode(0o755))?;
    }
    for (index, name) in toolchain(language).programs.iter().enumerate().rev() {
        let is_interpreter = index == 0 || language == Language::Python;
        let target = if is_interpreter {
            executable.canonicalize()?
        } else {
            executable.with_file_name(name)
        };
        let _ = fs::remove_file(bin.join(name));
        if target.exists() {
            symlink(target, bin.join(name))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_read_from_the_output_of_each_toolchain() {
        for (line, version) in [
            ("3.11.7", "3.11.7"),
            ("go1.19.8", "1.19.8"),
            ("rustc 1.95.0 (59807616e 2026-04-14)", "1.95.0"),
            ("8.2.7-1+deb12", "8.2.7"),
        ] {
            let found = parse_probe(&format!("{line}\n/usr/bin/x\n")).expect("a version and a path");
            assert_eq!(found.version, version);
            assert_eq!(found.executable, Path::new("/usr/bin/x"));
        }
        assert!(parse_probe("command not found\n/usr/bin/x").is_none());
    }
}
