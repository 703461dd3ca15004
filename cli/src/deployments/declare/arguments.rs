//! The arguments of `app set` and `app scale`.

use super::ingress::IngressFlags;
use crate::deployments::follow::Wait;
use crate::shell::units::{mib, seconds};
use crate::shell::{LabelChange, MORE, duration, label_change};
use clap::Args;
use onward_api_client::wire::latest::apps::PublishedPort;
use std::path::PathBuf;
use std::time::Duration;

pub(super) const CRLF_ADVICE: &str =
    "if it comes from a .env file with Windows line endings, import the file with --env-file";

const SOURCE: &str = "Source and build";
const RUNNING: &str = "Processes, variables and data";
const ROUTING: &str = "Routing";
const SIGN_IN: &str = "Sign-in";
const PUSHES: &str = "Pushes and previews";
const SCALING: &str = "Scaling and placement";

/// Arguments of `app set` and `app create`.
#[derive(Debug, Clone, Default, Args)]
pub struct Set {
    /// The name of the app
    pub(super) app: String,
    /// Environment variables to set
    #[arg(value_name = "NAME=VALUE", value_parser = change)]
    pub(in crate::deployments) variables: Vec<LabelChange>,
    /// Read the complete app configuration from a YAML or JSON file; `-` reads standard input
    #[arg(short, long, value_name = "FILE", conflicts_with_all = ["repository", "image", "archive", "run"], help_heading = SOURCE)]
    pub(super) file: Option<PathBuf>,
    /// The Git repository to build from
    ///
    /// A URL, user@host:path, an absolute path, or `onward:APP` for a repository hosted by the cluster.
    #[arg(long, aliases = ["repo", "git"], value_name = "URL")]
    pub(super) repository: Option<String>,
    /// Run this container image instead of building from a repository
    #[arg(long, value_name = "NAME[:TAG]", conflicts_with_all = ["repository", "build", "dockerfile"])]
    pub(super) image: Option<String>,
    /// Build from this source archive in the cluster's file store instead of a repository; upload it with `onward
    /// deploy APP --from DIR`
    #[arg(long, value_name = "NAME", conflicts_with_all = ["repository", "image"], help_heading = SOURCE)]
    pub(super) archive: Option<String>,
    /// The path of the Dockerfile in the repository
    #[arg(long, value_name = "PATH", conflicts_with = "build", help_heading = SOURCE)]
    pub(super) dockerfile: Option<String>,
    /// Build and run the app on this base image, without a Dockerfile (for example, node:22)
    #[arg(long, value_name = "NAME[:TAG]", conflicts_with_all = ["image", "dockerfile"], help_heading = SOURCE)]
    pub(super) base_image: Option<String>,
    /// The port that the app listens on, if it ignores $PORT [default for a container: from the image]
    #[arg(long)]
    pub(super) port: Option<u16>,
    /// The branch, tag or commit that `onward deploy` uses by default [default: main]
    #[arg(long = "ref", alias = "branch", value_name = "REF", conflicts_with_all = ["image", "archive"], help_heading = SOURCE)]
    pub(super) reference: Option<String>,
    /// Detect the language, runtime version, build steps and start command at each deploy
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = SOURCE)]
    pub(super) detect: Option<bool>,
    /// Apply the source's `onward.yaml` before each deploy [default: only for pushes to the cluster, with `--detect`]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", conflicts_with = "image", help_heading = SOURCE)]
    pub(super) apply_manifest: Option<bool>,
    /// The version of a language, such as `python=3.12` or `node=22`; `LANGUAGE-` removes it; may be repeated
    #[arg(long, value_name = "LANGUAGE=VERSION", value_parser = change, conflicts_with = "image", help_heading = SOURCE)]
    pub(super) runtime: Vec<LabelChange>,
    /// The shell command that installs the dependencies, instead of the detected package manager
    #[arg(long, value_name = "COMMAND", conflicts_with = "image", help_heading = SOURCE)]
    pub(super) install: Option<String>,
    /// The subdirectory of the source that contains the app [default: the root]
    #[arg(long, value_name = "DIR", conflicts_with = "image", help_heading = SOURCE)]
    pub(super) directory: Option<String>,
    /// Install a Debian package in the app's container image; requires `--detect`; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME", conflicts_with = "image", help_heading = SOURCE)]
    pub(super) system_package: Vec<String>,
    /// The add-ons to create before the app is deployed, such as `postgres,redis`; '' for none. Removing a name does
    /// not delete the add-on
    #[arg(long, value_name = "ADDON", value_delimiter = ',', help_heading = RUNNING)]
    pub(super) needs: Option<Vec<String>>,
    /// The shell command that builds the app
    #[arg(long, value_name = "COMMAND", help_heading = SOURCE)]
    pub(super) build: Option<String>,
    /// Set a build-time environment variable; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME=VALUE", value_parser = change, help_heading = SOURCE)]
    pub(super) build_env: Vec<LabelChange>,
    /// The shell command that starts the app, which must listen on $PORT
    ///
    /// Defaults to the command of the image or the Procfile.
    #[arg(long, value_name = "COMMAND")]
    pub(super) run: Option<String>,
    /// Define a worker process, which does not listen on a port; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME=COMMAND", value_parser = change, help_heading = RUNNING)]
    pub(super) process: Vec<LabelChange>,
    /// Serve this directory of the build output as a static site; `.` serves the entire output
    #[arg(long = "static", value_name = "DIR", conflicts_with_all = ["run", "image"], help_heading = SOURCE)]
    pub(super) static_folder: Option<String>,
    /// Serve `index.html` for paths that match no file, for single-page apps
    #[arg(long, help_heading = SOURCE)]
    pub(super) spa: bool,
    /// A shell command to run once before a new release starts, such as a database migration (manifest field: `before`)
    #[arg(long = "release-command", alias = "before", value_name = "COMMAND", help_heading = RUNNING)]
    pub(super) before: Option<String>,
    /// Run a shell command on a cron schedule in UTC, as in `--job backup '0 3 * * *' ./backup.sh`; with the schedule '',
    /// the job runs only on demand or from its queue; may be repeated
    #[arg(long, num_args = 3, value_names = ["NAME", "SCHEDULE", "COMMAND"], help_heading = RUNNING)]
    pub(in crate::deployments) job: Vec<String>,
    /// Set an option of a job: concurrency, rate_per_minute, retries, backoff_s or selector, as in `--job-option convert
    /// concurrency=4`; `NAME-` resets it; may be repeated
    #[arg(long, num_args = 2, value_names = ["JOB", "NAME=VALUE"], help_heading = RUNNING)]
    pub(super) job_option: Vec<String>,
    /// Set a runtime environment variable; `NAME-` removes it; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE", value_parser = change, help_heading = RUNNING)]
    pub(super) env: Vec<LabelChange>,
    /// Import runtime environment variables from a .env file; `-` reads standard input; may be repeated. Variables in
    /// arguments take precedence
    #[arg(long, value_name = "FILE", help_heading = RUNNING)]
    pub(in crate::deployments) env_file: Vec<PathBuf>,
    /// Set an environment variable from a secret; `NAME-` removes it; may be repeated
    #[arg(long, value_name = "NAME=SECRET", value_parser = change, help_heading = RUNNING)]
    pub(in crate::deployments) secret: Vec<LabelChange>,
    /// Pass a secret to the build as an environment variable, or to a Dockerfile through `RUN
    /// --mount=type=secret,id=NAME`; may be repeated
    #[arg(long, value_name = "NAME=SECRET", value_parser = change, help_heading = SOURCE)]
    pub(super) build_secret: Vec<LabelChange>,
    /// Ignore the image's ENTRYPOINT or HEALTHCHECK, or add no init process; by default, the app's commands are passed to the ENTRYPOINT
    #[arg(long, value_name = "INSTRUCTION", value_delimiter = ',', value_parser = ["entrypoint", "healthcheck", "init"], help_heading = SOURCE)]
    pub(super) ignore: Option<Vec<String>>,
    /// Enable sticky sessions: use a cookie to keep each client on the same replica
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = ROUTING)]
    pub(super) sticky: Option<bool>,
    /// Use HTTP/2 from the ingress to the replicas; gRPC calls always use HTTP/2
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = ROUTING)]
    pub(super) http2: Option<bool>,
    /// Redirect HTTP requests to HTTPS
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = ROUTING)]
    pub(super) https_only: Option<bool>,
    /// The HSTS max-age: how long browsers must use only HTTPS, such as 365d; 0 clears the policy
    #[arg(long, value_name = "TIME", value_parser = seconds::<u32>, help_heading = ROUTING)]
    pub(super) hsts: Option<u32>,
    #[command(flatten)]
    pub(in crate::deployments) ingress: IngressFlags,
    /// Require visitors to sign in (hard), identify those who have signed in (soft), or neither (off); for per-path
    /// rules, use `auth` in a manifest
    #[arg(long, value_name = "MODE", value_parser = ["off", "soft", "hard"], help_heading = SIGN_IN)]
    pub(super) auth: Option<String>,
    /// Who may sign in, as group:NAME, email:ADDRESS or domain:DOMAIN; replaces the list; may be repeated; '' allows
    /// everybody in `sso.roles`
    #[arg(long, value_name = "WHO", help_heading = SIGN_IN)]
    pub(super) allow: Option<Vec<String>>,
    /// Let everybody open this path prefix without signing in; a trailing `-` removes the path; may be repeated
    #[arg(long, value_name = "PATH", help_heading = SIGN_IN)]
    pub(super) public: Vec<String>,
    /// The secret with logins for a private repository and registries: lines https://USER:TOKEN@HOST, or an SSH private key
    #[arg(long, value_name = "SECRET", help_heading = SOURCE)]
    pub(super) login_secret: Option<String>,
    /// Deploy new commits on the ref automatically: immediately with a webhook (see `onward app webhook`), otherwise
    /// within minutes
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = PUSHES)]
    pub(super) deploy_on_push: Option<bool>,
    /// Reject a `git push` to the cluster if its deploy fails
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = PUSHES)]
    pub(super) refuse_failed: Option<bool>,
    /// Report each commit's deploy status to this type of Git server
    #[arg(long, value_name = "KIND", value_parser = ["github", "gitea", "forgejo", "gitlab"], help_heading = PUSHES)]
    pub(super) report: Option<String>,
    /// Deploy a preview of each other branch at this host name, such as '{branch}.shop.example'. New previews are
    /// isolated from production data; `--unset previews` disables previews
    #[arg(long, value_name = "HOST", help_heading = PUSHES)]
    pub(super) previews: Option<String>,
    /// Let previews inherit the app's non-secret variables, release command and workers; this gives them access to
    /// production data
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = PUSHES)]
    pub(super) preview_inherit: Option<bool>,
    /// Set NAME_HOST and NAME_PORT only for these apps; '' for none [default: all apps]
    #[arg(long, value_name = "APP", value_delimiter = ',', help_heading = RUNNING)]
    pub(super) uses: Option<Vec<String>>,
    /// Maximum request body size, such as 100M; for per-path limits, use `route_options` in a manifest
    #[arg(long, value_name = "SIZE", value_parser = mib::<u32>, help_heading = ROUTING)]
    pub(super) max_body: Option<u32>,
    /// Maximum number of requests per second from each client
    #[arg(long, value_name = "COUNT", help_heading = ROUTING)]
    pub(super) max_rate: Option<u32>,
    /// Serve the app at this domain and path prefix; may be repeated
    ///
    /// A trailing `-` removes the route.
    #[arg(long, aliases = ["domain", "host"], value_name = "HOST[/PATH]")]
    pub(in crate::deployments) route: Vec<String>,
    /// The path for HTTP GET health checks
    ///
    /// By default, a replica is healthy when it accepts a TCP connection.
    #[arg(long, value_name = "PATH")]
    pub(super) health: Option<String>,
    /// Run the app as a plain TCP service, without HTTP routes
    #[arg(long, conflicts_with_all = ["route", "health"], help_heading = ROUTING)]
    pub(super) tcp: bool,
    /// Memory limit per replica, such as 512M or 2G
    #[arg(long, value_name = "SIZE", value_parser = mib::<u32>)]
    pub(super) memory: Option<u32>,
    /// CPU limit per container; 0.5 is half a CPU
    #[arg(long, value_name = "COUNT", help_heading = SCALING)]
    pub(super) cpus: Option<f64>,
    /// Make a directory persistent, like $DATA_DIR, as in `--volume uploads=public/uploads`; outside a container, the path
    /// can begin with `~/`, or with `file:` for a single file; may be repeated
    #[arg(long, value_name = "NAME=PATH", value_parser = change, help_heading = RUNNING)]
    pub(super) volume: Vec<LabelChange>,
    /// The number of replicas to run across the cluster [default: 1]
    #[arg(long, value_name = "COUNT")]
    pub(super) replicas: Option<u32>,
    /// Autoscale the app, with at least this many replicas; 0 stops it while it is idle; `--unset scale` ends autoscaling
    #[arg(long, value_name = "COUNT", conflicts_with = "replicas", help_heading = SCALING)]
    pub(super) min_replicas: Option<u32>,
    /// Autoscale the app, with at most this many replicas
    #[arg(long, value_name = "COUNT", conflicts_with = "replicas", help_heading = SCALING)]
    pub(super) max_replicas: Option<u32>,
    /// The number of requests in flight per replica that autoscaling aims for [default: 20]
    #[arg(long, value_name = "COUNT", help_heading = SCALING)]
    pub(super) concurrency: Option<u32>,
    /// How long the load must stay low before autoscaling removes replicas, such as 10m [default: 5m]
    #[arg(long, value_name = "TIME", value_parser = duration, help_heading = SCALING)]
    pub(super) idle: Option<Duration>,
    /// How many serving replicas a rollout replaces at a time [default: 1]
    #[arg(long, value_name = "COUNT", help_heading = SCALING)]
    pub(super) rollout_batch: Option<u32>,
    /// Reserve this much of a node's memory for each `web` replica, such as 512M
    #[arg(long, value_name = "SIZE", value_parser = mib::<u32>, help_heading = SCALING)]
    pub(super) reserve_memory: Option<u32>,
    /// Reserve this many of a node's CPUs for each `web` replica; 0.5 is half a CPU
    #[arg(long, value_name = "COUNT", value_parser = cpus, help_heading = SCALING)]
    pub(super) reserve_cpus: Option<u32>,
    /// Reserve this many of a node's GPUs for each `web` replica
    #[arg(long, value_name = "COUNT", help_heading = SCALING)]
    pub(super) reserve_gpus: Option<u32>,
    /// Never run two instances at the same time, even during a deploy; use this for databases [default: true for apps
    /// with a `--volume`]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = RUNNING)]
    pub(super) single: Option<bool>,
    /// Publish a TCP port on every node and forward it to a container port, as in 2222:22. PORT defaults to the app's
    /// main port; `LISTEN-` closes the port; may be repeated
    #[arg(long, value_name = "LISTEN[:PORT]", value_parser = published, help_heading = ROUTING)]
    pub(super) publish: Vec<(PublishedPort, bool)>,
    /// Bind published ports only to node addresses in this network [default: the ingress address]
    #[arg(long, value_name = "NETWORK", help_heading = ROUTING)]
    pub(super) publish_at: Option<String>,
    /// Enable the ingress access log; view it with `onward logs APP --requests`
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", help_heading = ROUTING)]
    pub(super) log_requests: Option<bool>,
    /// Run the app only on nodes that match this label selector, such as `gpu`, `zone in (a, b)` or `!old`
    #[arg(long = "node-selector", alias = "on", value_name = "SELECTOR", help_heading = SCALING)]
    pub(super) on: Option<String>,
    /// Spread replicas across the values of this node label
    #[arg(long, value_name = "LABEL", help_heading = SCALING)]
    pub(super) spread: Option<String>,
    /// Reset a field to its default; may be repeated
    ///
    /// Use the name shown by `app get -o yaml`, such as `before` or `jobs.nightly`.
    #[arg(long, value_name = "FIELD")]
    pub(in crate::deployments) unset: Vec<String>,
    /// Fail unless the app was last modified at this revision; 0 means it must not exist
    #[arg(long, value_name = "REVISION", help_heading = MORE)]
    pub(super) expect: Option<u64>,
    #[command(flatten)]
    pub(super) rolling: Rolling,
}

impl Set {
    /// The arguments that change nothing.
    pub(in crate::deployments) fn of(app: String, rolling: Rolling) -> Box<Set> {
        Box::new(Set {
            app,
            rolling,
            ..Set::default()
        })
    }
}

impl Rolling {
    pub(in crate::deployments) fn without_deploy() -> Self {
        Rolling {
            no_deploy: true,
            ..Rolling::default()
        }
    }
}

/// Whether to roll out a change, and to wait for that.
#[derive(Debug, Clone, Default, Args)]
pub struct Rolling {
    /// Save the changes without deploying; the next deploy rolls them out
    #[arg(long)]
    pub(super) no_deploy: bool,
    #[command(flatten)]
    pub(super) wait: Wait,
}

/// Arguments of `app scale`.
#[derive(Debug, Clone, Args)]
pub struct Scale {
    /// The name of the app
    pub(super) app: String,
    /// The number of replicas, or `all` for one per node; PROCESS defaults to `web`
    #[arg(required = true, value_name = "[PROCESS=]COUNT", value_parser = copies)]
    pub(super) copies: Vec<(String, Option<u32>)>,
}

pub(in crate::deployments) fn change(text: &str) -> std::result::Result<LabelChange, String> {
    label_change(text).map_err(|_| {
        if text.ends_with('\r') {
            format!("the value ends with a carriage return; {CRLF_ADVICE}")
        } else {
            "expected NAME=VALUE to set a value, or NAME- to remove it".to_owned()
        }
    })
}

/// A number of CPUs, in thousandths.
fn cpus(text: &str) -> std::result::Result<u32, String> {
    match text.parse::<f64>() {
        Ok(cpus) if (0.0..=1e6).contains(&cpus) => Ok((cpus * 1000.0).round() as u32),
        _ => Err("expected a number of CPUs, such as 0.5 or 2".to_owned()),
    }
}

/// A port, and whether it is to be open.
fn published(text: &str) -> std::result::Result<(PublishedPort, bool), String> {
    let number = |text: &str| {
        text.parse()
            .map_err(|_| format!("`{text}` is not a valid port number"))
    };
    let ports = text.strip_suffix('-').unwrap_or(text);
    let (listen, port) = ports
        .split_once(':')
        .map_or((ports, None), |(listen, to)| (listen, Some(to)));
    let (listen, port) = (number(listen)?, port.map(number).transpose()?);
    Ok((PublishedPort { listen, port }, ports == text))
}

/// A process and its number of copies; `None` for one on every node.
fn copies(text: &str) -> std::result::Result<(String, Option<u32>), String> {
    let (process, count) = text.split_once('=').unwrap_or(("web", text));
    let number = (count != "all").then(|| count.parse()).transpose();
    Ok((
        process.to_owned(),
        number.map_err(|_| format!("invalid replica count `{count}`: expected a number or `all`"))?,
    ))
}
