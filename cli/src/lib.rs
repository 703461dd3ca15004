//! The command-line client: all client commands of the `onward` binary.
//!
//! This crate parses arguments, formats output and chooses the exit code. It accesses the cluster only through
//! `onward-api-client`, and its only persistent state is the saved login and the keys of `onward cloud`. Results go to standard output in the
//! requested format, and messages go to standard error.
//!
//! [`Online`] lists the commands. Each domain has a module with its arguments and handlers; shared code is in
//! [`shell`].

mod access;
mod backups;
mod cloud;
mod cluster;
mod command_line;
mod deployments;
mod dns;
mod documents;
mod files;
mod history;
mod machines;
mod manifest;
mod networks;
mod objects;
mod services;
mod shell;
mod site;
#[cfg(test)]
mod tests;

pub use command_line::{help, parse, prepared};
pub use machines::inventory::read_inventory;
pub use shell::{Consistency, EXIT_CODES, Format, Global, MORE, Typed, text, units};

use access::{credential, git_credential, invitation, login, role, secret, team, token};
use clap::Subcommand;
use deployments::{addons, app, deploy, exec, job, logs, node};
use history::event;
use machines::{asset, boot};
use onward_api_client::client::{self, Client};
use serde::Serialize;
use services::{catalog, kv};
use shell::completion::{self, Completion};
use shell::{Environment, Failure, Output, Result, Session, Streams, commands, examples, similar_name};
use std::process::ExitCode;
use std::time::Duration;

commands! {
    /// The commands that talk to a cluster.
    Online by run_online {
        /// Show the health of the whole site
        #[command(after_help = examples!["status", "status -o wide   show all alarms and DHCP pools", "status --at 1200 -o json"])]
        Status(()) => site::status::status,
        /// List and silence alarms
        #[command(subcommand, visible_alias = "alarms", after_help = examples!["alarm list", "alarm silence app/shop --for 2h"])]
        Alarm(site::alarms::Command) => site::alarms::run,
        /// Send alarms and failed deploys to email, Slack, a webhook or Alertmanager
        #[command(subcommand, visible_alias = "channels", after_help = examples![
            "channel set chat --type slack --secret slack-url",
            "channel test chat",
        ])]
        Channel(site::channels::Command) => site::channels::run,
        /// Send app, build, access and audit logs to your log system
        #[command(subcommand, visible_alias = "log-drains", after_help = examples![
            "log-drain set central --url https://logs.example.org:4318",
            "log-drain test central",
        ])]
        LogDrain(site::log_drains::Command) => site::log_drains::run,
        /// Open the web console in a browser and sign in
        #[command(after_help = examples!["console", "console --no-open   only print the link"])]
        Console(site::console::Console) => site::console::run,
        /// Search all objects by name or address
        #[command(after_help = examples!["search 10.0.3.7", "search shop", "search 02:4f:29:02:00:01 -o json"])]
        Search(site::search::Search) => site::search::run,
        /// Show, explain and change site settings
        #[command(after_help = examples![
            "settings",
            "settings set dns.port=53 dhcp.port=67",
            "settings explain dhcp.pools",
            "settings adopt",
        ])]
        Settings(site::settings::Arguments) => site::settings::run,
        /// Manage the servers: status, members, upgrades and backups
        #[command(subcommand, after_help = examples!["cluster status", "cluster add 10.0.0.4:7401", "cluster backup north.backup"])]
        Cluster(cluster::Command) => cluster::run,
        /// Show the standby site's lag, and switch to that site
        #[command(subcommand, after_help = examples!["standby status", "standby activate", "standby activate --force"])]
        Standby(cluster::standby::Command) => cluster::standby::run,
        /// End a restore drill, and resume or cancel the work that a restore paused
        #[command(subcommand, after_help = examples!["recovery status", "recovery resume reboot/3", "recovery end-drill"])]
        Recovery(cluster::recovery::Command) => cluster::recovery::run,
        /// Register and list machines and manage their lifecycle
        #[command(subcommand, visible_alias = "machines", after_help = examples![
            "machine list -l zone=east --field role=worker",
            "machine import rack-3.csv",
        ])]
        Machine(machines::Command) => machines::run,
        /// Manage subnets and service addresses
        #[command(subcommand, visible_alias = "networks", after_help = examples![
            "network list",
            "network set lab 10.20.0.0/24 --gateway 10.20.0.1 --vlan 20",
            "network address set 10.20.0.10 --mode floating",
        ])]
        Network(networks::Command) => networks::run,
        /// Manage boot scripts and first-boot configuration for machines
        #[command(subcommand, after_help = examples!["boot template list", "boot template render S1001 ipxe"])]
        Boot(boot::Command) => boot::run,
        /// Upload kernels and boot images and roll them out to machines
        #[command(subcommand, visible_alias = "assets", after_help = examples![
            "asset put debian 12.6 vmlinuz initrd.gz",
            "asset release debian 12.6 --percent 10",
        ])]
        Asset(asset::Command) => asset::run,
        /// Register and look up service instances
        #[command(subcommand, visible_alias = "services", after_help = examples![
            "service register web web-1 --address 10.0.0.7 --port 8080 --ttl 30s",
            "service list",
        ])]
        Service(catalog::Command) => catalog::run,
        /// Wait until services and keys are available
        ///
        /// Use this in a systemd unit's ExecStartPre= to start a service after its dependencies. Also waits while the cluster
        /// is unreachable. Waits indefinitely unless you pass --timeout.
        #[command(after_help = examples!["wait service/postgres kv/site/ready", "wait service/ldap --timeout 5m"])]
        Wait(services::wait::Wait) => services::wait::run,
        /// Manage DNS zones and records
        #[command(subcommand, after_help = examples![
            "dns zone create example.org",
            "dns record set example.org www A 10.0.0.7",
            "dns zone import example.org example.org.zone",
        ])]
        Dns(dns::Command) => dns::run,
        /// Read, write and watch keys in the key-value store
        #[command(subcommand, after_help = examples!["kv put site/name tokyo-1", "kv get site/name", "kv watch site/"])]
        Kv(kv::Command) => kv::run,
        /// Upload and download files of any size
        #[command(subcommand, visible_alias = "files", after_help = examples![
            "file put boot/vmlinuz ./vmlinuz",
            "file list boot/",
        ])]
        File(files::Command) => files::run,
        /// Read and write the transactional object store
        #[command(subcommand, visible_alias = "objects", after_help = examples![
            "object put 1 hello",
            "object get 1",
            "object history 1",
        ])]
        Object(objects::Command) => objects::run,
        /// Show the files and ZODB data that are offloaded to S3
        #[command(subcommand, after_help = examples!["offload status", "offload status -o json"])]
        Offload(files::offload::Command) => files::offload::run,
        /// Create, configure, start, stop and inspect apps
        #[command(subcommand, visible_alias = "apps", after_help = examples!["app create hello", "app list", "app get hello"])]
        App(app::Command) => app::run,
        /// Manage the environment variables of an app
        #[command(subcommand, after_help = examples!["env set shop DEBUG=0", "env list shop", "env unset shop DEBUG"])]
        Env(deployments::env::Command) => deployments::env::run,
        /// Manage the domains of an app
        #[command(subcommand, visible_alias = "domains", after_help = examples!["domain add shop shop.example", "domain list"])]
        Domain(deployments::domain::Command) => deployments::domain::run,
        /// Back up and restore apps and databases, and list all backups
        #[command(subcommand, visible_alias = "backups", after_help = concat!(examples!["backup create shop", "backup list"], "

To back up or restore one part:
  files of an app   `onward app backup APP`, `onward app restore APP`
  a database        `onward addon backup APP KIND`, `onward addon restore APP KIND`
  the cluster       `onward cluster backup FILE`, `onward restore FILE --address IP`"))]
        Backup(backups::Command) => backups::run,
        /// Restore deleted apps, previews and add-ons
        #[command(subcommand, after_help = examples!["trash list", "trash restore shop", "trash empty 12"])]
        Trash(deployments::trash::Command) => deployments::trash::run,
        /// Follow and cancel backups, restores and moves
        #[command(subcommand, visible_alias = "operations", after_help = examples![
            "operation list",
            "operation wait 12",
            "operation cancel 12",
        ])]
        Operation(deployments::operation::Command) => deployments::operation::run,
        /// Manage the databases and other services of apps
        #[command(subcommand, visible_alias = "addons", after_help = examples![
            "addon add shop postgres",
            "addon list",
            "addon shell shop postgres",
        ])]
        Addon(addons::Command) => addons::run,
        /// Deploy an app from Git or a local directory
        ///
        /// Deploys a branch, tag, commit or directory, and waits until the new release is live. Deploying a directory creates
        /// the app if it does not exist.
        #[command(after_help = examples![
            "deploy .                      deploy this directory to the app of the same name",
            "deploy hello --ref v1.2       deploy a branch, tag or commit",
            "deploy hello --from ./site    deploy a local directory",
            "deploy hello --cancel         cancel the deploy in progress",
        ])]
        Deploy(deploy::Deploy) => deploy::deploy,
        /// Deploy Docker Compose projects
        #[command(subcommand, after_help = examples!["compose up", "compose convert -f compose.yaml", "compose down"])]
        Compose(deployments::compose::Command) => deployments::compose::run,
        /// Deploy one app's build to another, such as from staging to production
        #[command(after_help = examples!["promote shop-stage shop", "promote shop-stage shop --release 12"])]
        Promote(deploy::Promote) => deploy::promote,
        /// Roll back an app to an earlier release
        ///
        /// Uses the previous release unless you specify one.
        #[command(after_help = examples!["rollback hello", "rollback hello 3"])]
        Rollback(deploy::Rollback) => deploy::rollback,
        /// Show an app's logs from all nodes
        #[command(after_help = examples![
            "logs hello",
            "logs hello -f",
            "logs hello --since 2h --grep 'error|timeout'",
            "logs hello --requests   show the ingress access log",
            "logs hello --previous   show the logs of a crashed instance",
            "logs hello --build 3 --lines all > build.log",
            "logs hello --run 12     show the logs of a job run",
        ])]
        Logs(logs::Logs) => logs::run,
        /// Run a command in a running instance of an app
        ///
        /// The command uses the instance's working directory and environment variables, or runs in its container.
        #[command(after_help = examples![
            "exec hello -- sh   open a shell",
            "exec hello --instance 4 -- python3 manage.py check",
        ])]
        Exec(exec::Exec) => exec::exec,
        /// Run a one-off command in a new instance of an app
        #[command(after_help = examples![
            "run hello -- python3 manage.py migrate",
            "run hello --release 3 -- sh",
            "run hello -- sh -c 'psql $DATABASE_URL' < dump.sql",
        ])]
        Run(exec::Run) => exec::run,
        /// Forward a local port to an app
        #[command(after_help = examples!["proxy db 15432:5432", "proxy shop 8000"])]
        Proxy(deployments::proxy::Proxy) => deployments::proxy::run,
        /// Show live request, error, latency, memory and CPU metrics for apps
        #[command(after_help = examples!["top", "top shop --count 1 -o json"])]
        Top(deployments::top::Top) => deployments::top::run,
        /// Manage automatic and uploaded HTTPS certificates
        #[command(subcommand, after_help = examples!["https list", "https put shop.example --certificate chain.pem --key key.pem"])]
        Https(deployments::https::Command) => deployments::https::run,
        /// Forward `git push` and `git fetch` from sshd to the cluster
        ///
        /// Use this as the forced command (the `command` option) of a key in `authorized_keys`.
        #[command(after_help = examples!["git-shell"])]
        GitShell(()) => deployments::git_shell::run,
        /// Create, list and run the scheduled jobs of an app
        #[command(subcommand, visible_alias = "jobs", after_help = examples!["job list hello", "job run hello backup"])]
        Job(job::Command) => job::run,
        /// List an app's releases
        #[command(subcommand, visible_alias = "releases", after_help = examples!["release list hello"])]
        Release(app::ReleaseCommand) => app::run_release,
        /// List an app's builds
        #[command(subcommand, visible_alias = "builds", after_help = examples!["build list hello"])]
        Build(app::BuildCommand) => app::run_build,
        /// List and inspect an app's rollouts
        #[command(subcommand, visible_alias = "rollouts", after_help = examples!["rollout list hello", "rollout get hello 4"])]
        Rollout(deploy::Command) => deploy::run,
        /// List, add and drain the nodes that run apps
        #[command(subcommand, visible_alias = "nodes", after_help = examples!["node list", "node invite --builder", "node drain 3"])]
        Node(node::Command) => node::run,
        /// Add Kubernetes clusters as nodes that run apps
        #[command(subcommand, visible_alias = "k8s", after_help = examples![
            "kubernetes manifest --namespace apps",
            "kubernetes add lab --kubeconfig admin.conf --namespace apps",
            "kubernetes list",
        ])]
        Kubernetes(deployments::kubernetes::Command) => deployments::kubernetes::run,
        /// Create, list and revoke access tokens
        #[command(subcommand, visible_alias = "tokens", after_help = examples!["token create ann --role admin", "token list"])]
        Token(token::Command) => token::run,
        /// List all tokens, passwords and keys, and rotate them after a theft
        #[command(subcommand, visible_alias = "credentials", after_help = examples!["credential list", "credential rotate"])]
        Credential(credential::Command) => credential::run,
        /// List and revoke the invitations of servers and agents
        #[command(subcommand, visible_alias = "invitations", after_help = examples!["invitation list", "invitation revoke 3f9a0c21d7e4"])]
        Invitation(invitation::Command) => invitation::run,
        /// Manage roles and their permissions
        #[command(subcommand, visible_alias = "roles", after_help = examples![
            "role list",
            "role set site-writer --allow 'read,write kv/site/*'",
        ])]
        Role(role::Command) => role::run,
        /// Manage teams, their quotas and what they own
        #[command(subcommand, visible_alias = "teams", after_help = examples!["team create physics --apps 10", "team list"])]
        Team(team::Command) => team::run,
        /// Manage encrypted secrets for apps
        ///
        /// Apps receive the values of their secrets. Reading a value back requires a separate permission.
        #[command(subcommand, visible_alias = "secrets", after_help = examples!["secret put db-password", "secret list"])]
        Secret(secret::Command) => secret::run,
        /// Show your token and its permissions
        #[command(after_help = examples!["whoami"])]
        Whoami(()) => token::whoami,
        /// Read the event log and manage its retention
        #[command(subcommand, visible_alias = "events", after_help = examples![
            "event list --last 20",
            "event follow",
            "event retention --age 30d --bytes 10GiB",
        ])]
        Event(event::Command) => event::run,
        /// Show what changed between two revisions
        Diff(history::Diff) => history::diff,
        /// Show an object's history: what changed, when and by whom
        Why(history::Why) => history::why,
        /// Revert objects to an earlier revision
        ///
        /// Shows the changes and asks for confirmation before applying them.
        #[command(after_help = examples![
            "revert 1200 --dry-run",
            "revert 1200 zone/example.org kv/site/name",
            "revert 1200 --area kv --yes",
        ])]
        Revert(history::revert::Revert) => history::revert::run,
        /// Create or update objects from manifests, atomically
        #[command(
            after_help = examples!["apply -f site/", "apply -f app.yaml -f settings.yaml --yes", "apply -f - < site.yaml"],
            after_long_help = manifest::FORMAT_HELP
        )]
        Apply(manifest::Apply) => manifest::apply,
        /// Preview the changes that `onward apply` would make
        #[command(after_help = examples!["plan -f site/", "plan -f - < site.yaml"])]
        Plan(manifest::Plan) => manifest::plan,
        /// Export all declared objects as a manifest for `onward apply`
        #[command(after_help = examples!["export > site.yaml", "export --kind kv --prefix site/", "export -o json > site.json"])]
        Export(manifest::Export) => manifest::export,
    }
}

/// The client commands.
#[derive(Debug, Subcommand)]
pub enum Command {
    #[command(flatten)]
    Online(Box<Online>),
    /// Sign in to a cluster
    ///
    /// Reads a token from standard input, or gets one by single sign-on, and saves it with the cluster's address for
    /// later commands.
    #[command(after_help = examples![
        "login https://10.0.0.1:7400 --ca-fingerprint 5f2c...",
        "login https://10.0.0.1:7400 --ca site.pem < token",
        "login https://onward.example:7400 --sso",
    ])]
    Login(login::SignIn),
    /// Remove the saved cluster address and token, and end a single sign-on session
    #[command(after_help = examples!["logout"])]
    Logout,
    /// Create a site on Amazon EC2, or remove it
    #[command(subcommand, after_help = examples![
        "cloud create lab --region eu-central-1 --allow 203.0.113.7",
        "cloud destroy lab",
    ])]
    Cloud(Box<cloud::Command>),
    /// Supply the saved login to Git as a credential helper
    ///
    /// Enable it with `git config --global credential.helper '!onward git-credential'`. It responds only for the servers of
    /// the saved login.
    #[command(after_help = examples!["git-credential get"])]
    GitCredential(git_credential::GitCredential),
    /// List all commands, the global options and the exit codes
    #[command(after_help = examples!["commands"])]
    Commands,
    /// Generate a shell completion script
    #[command(after_help = examples![
        "completion bash > /etc/bash_completion.d/onward",
        "completion zsh > ~/.zfunc/_onward",
        "completion fish > ~/.config/fish/completions/onward.fish",
    ])]
    Completion(Completion),
}

/// The global options honoured by the commands that run locally or name their own cluster.
pub const HEEDING: [(&str, &[&str]); 6] = [
    ("cloud", &["output", "quiet"]),
    ("login", &["ca", "output", "timeout", "quiet"]),
    ("logout", &["output", "timeout", "quiet"]),
    ("git-credential", &[]),
    ("commands", &[]),
    ("completion", &[]),
];

/// Runs a client command. `root` is the command tree of the whole program, which completion scripts are made of.
pub async fn run(global: Global, typed: Typed, command: Command, root: fn() -> clap::Command) -> ExitCode {
    let environment = Environment::of_process();
    ExitCode::from(execute(global, typed, &environment, command, root, Streams::standard()).await)
}

/// Shows the result of a command that needs no cluster: `value` for programs, `text` for people.
pub fn show<T: Serialize>(
    global: &Global,
    value: &T,
    text: impl FnOnce(&T) -> String,
) -> std::io::Result<()> {
    let mut output = Output::new(Streams::standard(), global);
    output
        .show(value, text)
        .map_err(|failure| std::io::Error::other(failure.to_string()))
}

/// Warns if standard output, which is about to receive a secret, is a file that others may read.
pub fn warn_of_readers(global: &Global) {
    Output::new(Streams::standard(), global).warn_of_readers();
}

/// Invites one server to join within `valid`; returns the command to run there.
pub async fn invitation(client: &Client, valid: Duration) -> std::result::Result<String, client::Error> {
    Ok(cluster::invite::make(client, valid, None).await?.line())
}

/// A secret on standard input, which a terminal does not show while it is typed.
pub fn secret(global: &Global, what: &str) -> std::io::Result<String> {
    let mut output = Output::new(Streams::standard(), global);
    output
        .secret(what)
        .map_err(|failure| std::io::Error::other(failure.to_string()))
}

/// As [`run`], on these streams; answers with the number of the exit code.
async fn execute(
    global: Global,
    typed: Typed,
    environment: &Environment,
    command: Command,
    root: fn() -> clap::Command,
    streams: Streams,
) -> u8 {
    let mut output = Output::new(streams, &global);
    let result = Box::pin(dispatch(&global, typed, environment, command, root, &mut output)).await;
    output.clear_step();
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
    typed: Typed,
    environment: &Environment,
    command: Command,
    root: fn() -> clap::Command,
    output: &mut Output,
) -> Result {
    let lists_machines = matches!(&command, Command::Online(online) if matches!(**online, Online::Machine(machines::Command::List(_))));
    if output.ansible() && !lists_machines {
        return Err(Failure::usage(
            "`-o ansible` is supported only by `onward machine list`",
        ));
    }
    match command {
        Command::Online(command) => {
            if let Some((_, app)) = typed.names.first().filter(|_| typed.is_app_inferred) {
                output.message(&format!("using app {app}, from this repository's Git remote"));
            }
            for name in &typed.flags_as_variables {
                let doubt =
                    format!("`{name}=...` sets an environment variable, whereas the option is `--{name}`");
                output.confirm_or_warn(&doubt, "continue", typed.yes)?;
            }
            let mut session = Session::open(global, typed, environment, output)?;
            let interrupted = session.interrupt.heard();
            let result = tokio::select! {
                biased;
                result = run_online(&mut session, *command) => result,
                failure = interrupted => Err(failure),
            };
            suggest_name(&session, result)
                .await
                .map_err(|failure| failure.after(session.client.has_written()))
                .map_err(|failure| environment.suggest_socket(global, failure))
                .map_err(|failure| environment.explain_unused_login(global, failure))
        }
        Command::Login(arguments) => login::login(global, environment, output, arguments).await,
        Command::Cloud(command) => cloud::run(environment, output, *command).await,
        Command::Logout => login::logout(global, environment, output).await,
        Command::GitCredential(arguments) => git_credential::run(environment, output, &arguments),
        Command::Commands => output.bytes(help::all_commands(root()).as_bytes()),
        Command::Completion(arguments) => completion::run(output, &arguments, root()),
    }
}

/// Adds a suggestion to the failure of a command that has a name which looks like a typo.
async fn suggest_name(session: &Session<'_>, result: Result) -> Result {
    if !matches!(result, Err(Failure::Refused(_) | Failure::Usage(_))) {
        return result;
    }
    for (kind, name) in &session.typed.names {
        if matches!(kind, shell::Kind::App)
            && let Some(advice) = deployments::trash::advice(session, name).await
        {
            return result.map_err(|failure| failure.and(&format!("\n{advice}")));
        }
        if let Some(similar) = similar_name(session, *kind, name).await {
            let (noun, _) = kind.words();
            return result.map_err(|failure| failure.and(&format!("\ndid you mean {noun} `{similar}`?")));
        }
    }
    result
}
