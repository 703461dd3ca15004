//! The command line client: every client command of the one binary.
//!
//! Owns what the user types, what is printed, and the exit code. Talks to the cluster only through `onward-api`'s
//! client, and keeps nothing between two commands but a login. Results go to standard output, in the format that was asked for;
//! messages go to standard error; nothing is written anywhere else.
//!
//! [`Online`] lists the commands. A folder for each domain holds their arguments and what they do, [`shell`] what they share.

mod access;
mod cluster;
mod deployments;
mod dns;
mod documents;
mod files;
mod history;
mod machines;
mod manifest;
mod objects;
mod services;
mod shell;
mod site;
#[cfg(test)]
mod tests;

pub use machines::inventory::read_inventory;
pub use shell::{Consistency, EXIT_CODES, Format, Global, shown_where_heeded, text};

use access::{login, role, secret, token};
use clap::Subcommand;
use deployments::{app, deploy, exec, job, logs, node};
use history::event;
use machines::{asset, boot};
use onward_api_client::client::{self, Client};
use serde::Serialize;
use services::{catalog, kv};
use shell::completion::{self, Completion};
use shell::{Environment, Output, Result, Session, Streams, commands, examples};
use std::process::ExitCode;
use std::time::Duration;

commands! {
    /// The commands that talk to a cluster.
    Online by run_online {
        /// Show how the whole site is, the worst first
        #[command(after_help = examples!["status", "status -o wide   every alarm and pool", "status --at 1200 -o json"])]
        Status(()) => site::status::status,
        /// Open the console in a browser, signed in
        #[command(after_help = examples!["console", "console --no-open   only print the link"])]
        Console(site::console::Console) => site::console::run,
        /// Find objects of all kinds by a part of a name or an address
        #[command(after_help = examples!["search 10.0.3.7", "search shop", "search 02:4f:29:02:00:01 -o json"])]
        Search(site::search::Search) => site::search::run,
        /// Show, explain and change the settings of the site
        #[command(after_help = examples![
            "settings",
            "settings set dns.port=53 dhcp.port=67",
            "settings explain dhcp.pools",
            "settings adopt",
        ])]
        Settings(site::settings::Arguments) => site::settings::run,
        /// Show the cluster, and manage its members, its leader and its backups
        #[command(subcommand, after_help = examples!["cluster status", "cluster add 10.0.0.4:7401", "cluster backup north.backup"])]
        Cluster(cluster::Command) => cluster::run,
        /// Register and select machines, and manage their lifecycle
        #[command(subcommand, visible_alias = "machines", after_help = examples![
            "machine list -l zone=east --field role=worker",
            "machine import rack-3.csv",
        ])]
        Machine(machines::Command) => machines::run,
        /// Manage the boot scripts and first-boot configuration of machines
        #[command(subcommand, after_help = examples!["boot template list", "boot template render S1001 ipxe"])]
        Boot(boot::Command) => boot::run,
        /// Store versions of kernels and images, and release them to machines
        #[command(subcommand, visible_alias = "assets", after_help = examples![
            "asset put debian 12.6 vmlinuz initrd.gz",
            "asset release debian 12.6 --percent 10",
        ])]
        Asset(asset::Command) => asset::run,
        /// Register instances of services, and look them up
        #[command(subcommand, visible_alias = "services", after_help = examples![
            "service register web web-1 --address 10.0.0.7 --port 8080 --ttl 30s",
            "service list",
        ])]
        Service(catalog::Command) => catalog::run,
        /// Manage DNS zones and their records
        #[command(subcommand, after_help = examples![
            "dns zone import example.org example.org.zone",
            "dns record set example.org www A 10.0.0.7",
        ])]
        Dns(dns::Command) => dns::run,
        /// Read, write and watch key-value pairs
        #[command(subcommand, after_help = examples!["kv put site/name tokyo-1", "kv get site/name", "kv watch site/"])]
        Kv(kv::Command) => kv::run,
        /// Store files of any size, and read them
        #[command(subcommand, visible_alias = "files", after_help = examples![
            "file put boot/vmlinuz ./vmlinuz",
            "file list boot/",
        ])]
        File(files::Command) => files::run,
        /// Read objects, and write them in transactions
        #[command(subcommand, visible_alias = "objects", after_help = examples![
            "object put 1 hello",
            "object get 1",
            "object history 1",
        ])]
        Object(objects::Command) => objects::run,
        /// Declare, start, stop and inspect apps
        #[command(subcommand, visible_alias = "apps", after_help = examples!["app list", "app get hello"])]
        App(app::Command) => app::run,
        /// Deploy a branch, tag or commit of an app, and follow the rollout until the app serves
        #[command(after_help = examples![
            "deploy hello --ref main",
            "deploy hello --ref v1.2 --no-wait",
            "deploy hello --from ./hello   what is in this folder",
            "deploy .   the same, for the app that is named as the folder",
            "deploy hello --cancel   what is under way",
        ])]
        Deploy(deploy::Deploy) => deploy::deploy,
        /// Hand the build of one app on to another, as from stage to production
        #[command(after_help = examples!["promote shop-stage shop", "promote shop-stage shop --release 12"])]
        Promote(deploy::Promote) => deploy::promote,
        /// Roll an app back to an earlier release, by default to the previous one
        #[command(after_help = examples!["rollback hello", "rollback hello 3"])]
        Rollback(deploy::Rollback) => deploy::rollback,
        /// Print the output of an app, from every node that it runs on
        #[command(after_help = examples![
            "logs hello",
            "logs hello -f",
            "logs hello --since 2h --grep 'error|timeout'",
            "logs hello --requests   that the ingress served",
            "logs hello --previous   of the instance that crashed",
            "logs hello --build 3 --lines all > build.log",
            "logs hello --run 12   of a job",
        ])]
        Logs(logs::Logs) => logs::run,
        /// Run a command beside a running instance of an app: with its folder, environment or container
        #[command(after_help = examples![
            "exec hello -- sh   a shell",
            "exec hello --instance 4 -- python3 manage.py check",
        ])]
        Exec(exec::Exec) => exec::exec,
        /// Run a command once, in the environment of a new instance of an app
        #[command(after_help = examples![
            "run hello -- python3 manage.py migrate",
            "run hello --release 3 -- sh",
            "run hello -- sh -c 'psql $DATABASE_URL' < dump.sql",
        ])]
        Run(exec::Run) => exec::run,
        /// Bring the port of an app to this machine
        #[command(after_help = examples!["proxy db 15432:5432", "proxy shop 8000"])]
        Proxy(deployments::proxy::Proxy) => deployments::proxy::run,
        /// Show the requests, errors, latencies, memory and processor time of apps, live
        #[command(after_help = examples!["top", "top shop --count 1 -o json"])]
        Top(deployments::top::Top) => deployments::top::run,
        /// Certificates for HTTPS: those that are ordered, and those that are given
        #[command(subcommand, after_help = examples!["https list", "https put shop.example --certificate chain.pem --key key.pem"])]
        Https(deployments::https::Command) => deployments::https::run,
        /// Carry `git push` and `git fetch` from sshd to the cluster, as the `command` of a line of `authorized_keys`
        #[command(after_help = examples!["git-shell"])]
        GitShell(()) => deployments::git_shell::run,
        /// List scheduled jobs, and run one now
        #[command(subcommand, visible_alias = "jobs", after_help = examples!["job list hello", "job run hello backup"])]
        Job(job::Command) => job::run,
        /// List the releases of an app
        #[command(subcommand, visible_alias = "releases", after_help = examples!["release list hello"])]
        Release(app::ReleaseCommand) => app::run_release,
        /// List the builds of an app
        #[command(subcommand, visible_alias = "builds", after_help = examples!["build list hello"])]
        Build(app::BuildCommand) => app::run_build,
        /// Show the rollouts of an app
        #[command(subcommand, visible_alias = "rollouts", after_help = examples!["rollout list hello", "rollout get hello 4"])]
        Rollout(deploy::Command) => deploy::run,
        /// List the apps of each node, and drain nodes before maintenance
        #[command(subcommand, visible_alias = "nodes", after_help = examples!["node list", "node drain 3"])]
        Node(node::Command) => node::run,
        /// Create tokens, by which people and programs sign in, and revoke them
        #[command(subcommand, visible_alias = "tokens", after_help = examples!["token create ann --role admin", "token list"])]
        Token(token::Command) => token::run,
        /// Manage roles: what tokens may do
        #[command(subcommand, visible_alias = "roles", after_help = examples![
            "role list",
            "role set site-writer --allow 'read,write kv/site/*'",
        ])]
        Role(role::Command) => role::run,
        /// Set secrets, which apps are given and nobody is shown
        #[command(subcommand, visible_alias = "secrets", after_help = examples!["secret put db-password", "secret list"])]
        Secret(secret::Command) => secret::run,
        /// Show your token and its permissions
        #[command(after_help = examples!["whoami"])]
        Whoami(()) => token::whoami,
        /// Read the event log, and set how much of it is kept
        #[command(subcommand, visible_alias = "events", after_help = examples![
            "event list --last 20",
            "event follow",
            "event retention --age 30d --bytes 10GiB",
        ])]
        Event(event::Command) => event::run,
        /// Compare two revisions, object by object
        Diff(history::Diff) => history::diff,
        /// Show which events led to the state of an object: when, by whom, and what changed
        Why(history::Why) => history::why,
        /// Declare objects as they were at an earlier revision, after showing what that changes
        #[command(after_help = examples![
            "revert 1200 --dry-run",
            "revert 1200 zone/example.org kv/site/name",
            "revert 1200 --area kv --yes",
        ])]
        Revert(history::revert::Revert) => history::revert::run,
        /// Apply manifests, in one atomic batch
        #[command(
            after_help = examples!["apply -f site/", "apply -f app.yaml -f settings.yaml --yes", "apply -f - < site.yaml"],
            after_long_help = manifest::FORMAT_HELP
        )]
        Apply(manifest::Apply) => manifest::apply,
        /// Show what applying manifests would change
        #[command(after_help = examples!["plan -f site/", "plan -f - < site.yaml"])]
        Plan(manifest::Plan) => manifest::plan,
        /// Print all declared objects as a manifest, which `apply` reads back
        #[command(after_help = examples!["export > site.yaml", "export --kind kv --prefix site/", "export -o json > site.json"])]
        Export(manifest::Export) => manifest::export,
    }
}

/// The client commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Online(Box<Online>),
    /// Save the cluster's address and a token, read from standard input, for later commands
    #[command(after_help = examples![
        "login https://10.0.0.1:7400 --authority 5f2c...",
        "login https://10.0.0.1:7400 --ca site.pem < token",
    ])]
    Login(login::SignIn),
    /// Remove the saved address and token
    #[command(after_help = examples!["logout"])]
    Logout,
    /// Print a completion script for a shell
    #[command(after_help = examples![
        "completion bash > /etc/bash_completion.d/onward",
        "completion zsh > ~/.zfunc/_onward",
        "completion fish > ~/.config/fish/completions/onward.fish",
    ])]
    Completion(Completion),
}

/// The global options honoured by the commands that run locally or name their own cluster.
pub const HEEDING: [(&str, &[&str]); 3] = [
    ("login", &["ca", "output", "timeout", "quiet"]),
    ("logout", &["output", "quiet"]),
    ("completion", &[]),
];

/// Runs a client command. `root` is the command tree of the whole program, which completion scripts are made of.
pub async fn run(global: Global, command: Command, root: fn() -> clap::Command) -> ExitCode {
    let environment = Environment::of_process();
    ExitCode::from(execute(global, &environment, command, root, Streams::standard()).await)
}

/// Shows the result of a command that needs no cluster: `value` for programs, `text` for people.
pub fn show<T: Serialize>(
    global: &Global,
    value: &T,
    text: impl FnOnce(&T) -> String,
) -> std::io::Result<()> {
    let mut output = Output::new(Streams::standard(), global.output, global.quiet);
    output
        .show(value, text)
        .map_err(|failure| std::io::Error::other(failure.to_string()))
}

/// Warns if standard output, which is about to receive a secret, is a file that others may read.
pub fn warn_of_readers(global: &Global) {
    Output::new(Streams::standard(), global.output, global.quiet).warn_of_readers();
}

/// Invites one server to join within `valid`; returns the command to run there.
pub async fn invitation(client: &Client, valid: Duration) -> std::result::Result<String, client::Error> {
    Ok(cluster::invite::make(client, valid, None).await?.line())
}

/// A secret on standard input, which a terminal does not show while it is typed.
pub fn secret(global: &Global, what: &str) -> std::io::Result<String> {
    let mut output = Output::new(Streams::standard(), global.output, global.quiet);
    output
        .secret(what)
        .map_err(|failure| std::io::Error::other(failure.to_string()))
}

/// As [`run`], on these streams; answers with the number of the exit code.
async fn execute(
    global: Global,
    environment: &Environment,
    command: Command,
    root: fn() -> clap::Command,
    streams: Streams,
) -> u8 {
    let mut output = Output::new(streams, global.output, global.quiet);
    let result = Box::pin(dispatch(&global, environment, command, root, &mut output)).await;
    match result {
        Ok(()) => 0,
        Err(failure) => {
            output.failure(&failure);
            failure.code()
        }
    }
}

async fn dispatch(
    global: &Global,
    environment: &Environment,
    command: Command,
    root: fn() -> clap::Command,
    output: &mut Output,
) -> Result {
    match command {
        Command::Online(command) => {
            let result = run_online(&mut Session::open(global, environment, output)?, *command).await;
            result
                .map_err(|failure| environment.suggest_socket(global, failure))
                .map_err(|failure| environment.explain_unused_login(global, failure))
        }
        Command::Login(arguments) => login::login(global, environment, output, arguments).await,
        Command::Logout => login::logout(environment, output),
        Command::Completion(arguments) => completion::run(output, &arguments, root()),
    }
}
