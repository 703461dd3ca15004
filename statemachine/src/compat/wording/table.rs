//! Pairs of stored text and displayed text. The first match wins. Only the displayed text may be edited.

/// Reasons in events and rows.
pub(super) const REASONS: &[(&str, &str)] = &[
    (
        "a copy is replaced: {rest}",
        "replacing an unhealthy replica: {rest}",
    ),
    ("node {lost} was out of contact", "node {lost} was unreachable"),
    ("somebody asked for it", "requested by a user"),
];

/// Texts in refusals.
pub(super) const REFUSALS: &[(&str, &str)] = &[
    // `apps::Refusal`
    (
        "as app `{app}`: {reason}",
        "in environment or preview `{app}`: {reason}",
    ),
    ("there is no app `{app}`", "app `{app}` not found"),
    (
        "app `{app}` is being deleted; it can be declared again once nothing of it runs",
        "app `{app}` is being deleted; you can create it again after all its replicas have stopped",
    ),
    (
        "app `{app}` was last modified at revision {actual}, not at {expected}",
        "revision mismatch: app `{app}` is at revision {actual}, expected {expected}",
    ),
    (
        "app `{app}` cannot be removed: {left}",
        "cannot remove app `{app}`: {left}",
    ),
    (
        "ref `{reference}` is not a name that git takes for a branch, tag or commit",
        "`{reference}` is not a valid git branch, tag or commit",
    ),
    (
        "name `{name}` in {field} is not allowed: capital letters, digits and `_`, no digit first",
        "invalid variable name `{name}` in {field}: use letters (only uppercase before feature level 12), digits and `_`, and do not start with a digit; `.`, `-` and `:` require `image`, `dockerfile` or `base_image`",
    ),
    (
        "name `{name}` in {field} is not allowed: PORT, HOST and ONWARD_... are set by the node",
        "variable `{name}` in {field} is reserved: Onward sets PORT, HOST and ONWARD_* automatically",
    ),
    (
        "the value of `{name}` in {field} contains a zero byte",
        "the value of `{name}` in {field} must not contain a NUL byte",
    ),
    (
        "the app has {count} routes; the most is {ROUTES_MAX}",
        "too many routes: {count} (maximum {ROUTES_MAX} per app)",
    ),
    (
        "app `{app}` speaks plain TCP; only HTTP apps have routes",
        "app `{app}` uses plain TCP; only HTTP apps can have routes",
    ),
    (
        "the routes of app `{app}` must be sorted by host and path, none twice",
        "the routes of app `{app}` must be unique and sorted by host and path",
    ),
    (
        "the path of route `{route}` is not allowed: whole segments, no slash at the end, no query",
        "invalid route `{route}`: the path must not have empty segments, a trailing slash or a query string",
    ),
    (
        "there is no secret `{secret}`, which `{variable}` is to have: `onward secret put {secret}`",
        "secret `{secret}` not found (needed for `{variable}`); create it with `onward secret put {secret}`",
    ),
    (
        "replicas is {replicas}; it takes 1 to 100 (`onward app stop` lets none run)",
        "replicas must be between 1 and 10000, or 100 below feature level 11 (got {replicas}); to stop the app, run `onward app stop`",
    ),
    (
        "ref `{reference}` is no content of an archive: it takes `latest`, or the digest that `onward file list -o wide` shows",
        "invalid archive ref `{reference}`: use `latest` or a digest from `onward file list -o wide`",
    ),
    (
        "an app has at most {} jobs, and this one {count}",
        "too many jobs: {count} (maximum {} per app)",
    ),
    (
        "secret `{secret}`, which `{variable}` is to have, is the servers' own: put another one",
        "cannot use secret `{secret}` for `{variable}`: it is reserved for Onward's internal use; use a different secret",
    ),
    (
        "app `{app}` is made by the declaration of `{parent}`: change its `environments` or `previews`",
        "app `{app}` is managed by app `{parent}`; change `environments` or `previews` in `{parent}` instead",
    ),
    (
        "there is another app `{app}` already: give the environment or the branch another name",
        "app `{app}` already exists; choose a different name for the environment or branch",
    ),
    // `SelectorError`, then `StateError`, which it can contain
    (
        "a selector has {length} bytes; the most is {SELECTOR_BYTES_MAX}",
        "selector too long: {length} bytes (maximum {SELECTOR_BYTES_MAX})",
    ),
    (
        "a requirement of the selector is empty: remove the comma too many",
        "the selector contains an empty condition; remove the extra comma",
    ),
    (
        "`{text}` is not a requirement: write name=value, name!=value, name in (a, b), name notin (a, b), name or !name",
        "invalid selector condition `{text}`: expected name=value, name!=value, name in (a, b), name notin (a, b), name or !name",
    ),
    (
        "`{name}` is not the name of a label: {reason}",
        "invalid label `{name}`: {reason}",
    ),
    (
        "`{name}` is not a field of a machine: the fields are index, rack, role, serial and state",
        "unknown machine field `{name}`: expected index, rack, role, serial or state",
    ),
    (
        "`{value}` is not a value of `{name}`: {reason}",
        "invalid value `{value}` for `{name}`: {reason}",
    ),
    (
        "every machine has a {name}: compare it with a value",
        "field `{name}` is always set; compare it with a value, as in `{name}=VALUE`",
    ),
    (
        "it is a whole number",
        "expected a whole number without leading zeros",
    ),
    (
        "`{text}` is not a state of a machine: it is one of uninitialized, healthy, unhealthy, unreachable, updating, retiring, retired",
        "unknown machine state `{text}`: expected uninitialized, healthy, unhealthy, unreachable, updating, retiring or retired",
    ),
    // Rules for names
    (
        "lower-case letters, digits and `-`, neither first nor last",
        "use only lowercase letters, digits and `-`, and do not start or end with `-`",
    ),
    (
        "letters, digits, `-`, `_` and `.`; a letter or digit first and last",
        "use only letters, digits, `-`, `_` and `.`, and start and end with a letter or digit",
    ),
    (
        "a path as `boot/vmlinuz`: no `/` first, last or twice, no part `.` or `..`, no control characters",
        "use a relative path such as `boot/vmlinuz`, without empty, `.` or `..` segments or control characters",
    ),
    (
        "printable ASCII, or bytes in hexadecimal with `:` between",
        "use printable ASCII or colon-separated hexadecimal bytes",
    ),
    (
        "no control characters but line ends and tabs in the text",
        "control characters are not allowed, except for newlines and tabs in the text",
    ),
    (
        "printable ASCII, no space at either end",
        "use printable ASCII without leading or trailing spaces",
    ),
    (
        "letters, digits, `-`, `_`, `/` and `.`",
        "use only letters, digits, `-`, `_`, `/` and `.`",
    ),
    ("no control characters", "control characters are not allowed"),
    (
        "names of secrets that servers keep begin with `{KEPT}`",
        "the names of internal secrets must start with `{KEPT}`",
    ),
    (
        "at least one letter, and no two `-` in a row",
        "use at least one letter and no consecutive hyphens",
    ),
    // Rules for apps
    ("it was not deleted", "it has not been deleted"),
    (
        "its instances and rollouts are not forgotten",
        "its instances and rollouts have not been cleaned up yet",
    ),
    (
        "its releases are not forgotten",
        "its releases have not been cleaned up yet",
    ),
    (
        "its builds are not forgotten",
        "its builds have not been cleaned up yet",
    ),
    (
        "it reads what `backup.run` writes: say that, too",
        "requires `backup.run`, the command that creates the backup to restore",
    ),
    ("it takes at least 10", "must be at least 10"),
    ("it takes 1 to 100", "must be between 1 and 100"),
    ("it takes 0 to 100", "must be between 0 and 100"),
    ("it takes 0 to 10000", "must be between 0 and 10000"),
    ("it takes 1 to 65535", "must be between 1 and 65535"),
    ("each takes 1 to 65535", "each port must be between 1 and 65535"),
    ("an app has at most 16", "too many entries (maximum 16 per app)"),
    ("an app has at most 32", "too many entries (maximum 32 per app)"),
    ("an app has at most 64", "too many entries (maximum 64 per app)"),
    (
        "an app has at most 16 besides `web`",
        "too many entries (maximum 16 per app, not counting `web`)",
    ),
    (
        "a tag has letters, digits, `_`, `-` and `.`, and a digest is `sha256:` with 64 hexadecimal digits",
        "a tag may contain only letters, digits, `_`, `-` and `.`; a digest must be `sha256:` followed by 64 hexadecimal digits",
    ),
    (
        "it builds a source, and this app has an image: leave out one of them",
        "cannot be combined with `image`, because the image is already built; remove one of them",
    ),
    (
        "it is a path within the source, such as `Dockerfile` or `deploy/Dockerfile`",
        "must be a relative path inside the source, such as `Dockerfile` or `deploy/Dockerfile`",
    ),
    (
        "a Dockerfile keeps what it is given in the history of its image: give the secret to the app that runs",
        "a Dockerfile build would expose the secret in the image history; pass it to the app at run time instead",
    ),
    (
        "an image keeps what it is built with in its history: give the secret to the app that runs",
        "the build would expose the secret in the image history; pass it to the app at run time instead",
    ),
    (
        "the Dockerfile builds the app: let it run this command (`RUN ...`)",
        "cannot be combined with `dockerfile`; move the command to a `RUN` instruction in the Dockerfile",
    ),
    (
        "it says where an image listens; an app without one listens on $PORT",
        "applies only to container apps; other apps must listen on $PORT",
    ),
    (
        "it is about what an image declares, and the app has none",
        "applies only to container apps",
    ),
    (
        "only containers are held to them: the app takes an `image` or a `dockerfile`",
        "resource limits apply only to container apps; set `image` or `dockerfile`",
    ),
    (
        "only containers are held to a share of the processors: the app takes an `image` or a `dockerfile`",
        "CPU limits apply only to container apps; set `image` or `dockerfile`",
    ),
    (
        "memory_mib takes at least 6, and cpu_milli at least 10, thousandths of a processor",
        "memory_mib must be at least 6, and cpu_milli at least 10 (1000 is one CPU)",
    ),
    (
        "the Dockerfile says what it begins with (`FROM`): leave out one of them",
        "cannot be combined with `dockerfile`, which sets the base image with `FROM`; remove one of them",
    ),
    (
        "the base image does not know the app: say what runs it",
        "a start command is required when `base_image` is set",
    ),
    (
        "an app without an image listens on $PORT alone: name no other port of it",
        "only container apps can specify a target port; other apps listen only on $PORT",
    ),
    (
        "they are folders of an image; an app without one has $DATA_DIR",
        "only container apps can have volumes; other apps store their data in $DATA_DIR",
    ),
    (
        "each has a name and a folder of the image, as `uploads: /var/www/uploads`; /data lasts anyway",
        "each volume needs an absolute path in the container, such as `uploads: /var/www/uploads`; omit /data, which is always persistent",
    ),
    ("two have the same folder", "two volumes have the same path"),
    (
        "its registry is no host name",
        "the registry is not a valid host name",
    ),
    (
        "the name of an image is in lower case, with `.`, `_` and `-` only within it",
        "image names must be lowercase, with `.`, `_` and `-` only as separators",
    ),
    (
        "they take a repository as the source, and the app has an image or an archive",
        "these settings require a git repository as the source, but the app uses an image or an archive",
    ),
    (
        "it takes a repository over https, whose login is the token",
        "requires an https repository URL, because the repository's credentials are also used for the git \
         host's API",
    ),
    (
        "only pushes to the cluster can be refused: take `onward:APP` as the repository",
        "applies only to repositories hosted by the cluster; set the repository to `onward:APP`",
    ),
    (
        "it has `{branch}` in it, as `{branch}.shop.example`",
        "must contain `{branch}`, for example `{branch}.shop.example`",
    ),
    (
        "it is the name of a branch, or the beginning of names and `*`",
        "must be a branch name, or a prefix followed by `*`",
    ),
    (
        "a repository of the cluster has none: leave it out",
        "repositories hosted by the cluster have no pull requests; remove this setting",
    ),
    (
        "a static site runs nothing: leave it out, or `static`",
        "a static site runs no processes; remove either this setting or `static`",
    ),
    (
        "nothing of a static site runs: leave it out",
        "a static site runs no processes; remove this setting",
    ),
    (
        "the app never runs twice: say `single: false` if it can",
        "not allowed for a single-instance app; set `single: false` if the app can run multiple replicas",
    ),
    (
        "the app's own `run` and `before` stand for `web` and `release`",
        "the names `web` and `release` are reserved; use the app's `run` and `before` fields instead",
    ),
    (
        "one copy runs and never two: say `false` if several can",
        "a single-instance process cannot have multiple replicas; set this to `false` to allow them",
    ),
    (
        "one copy runs and never two: leave it out, or have one copy",
        "a single-instance app cannot have multiple replicas; remove this setting or set `replicas: 1`",
    ),
    (
        "several copies would have the same volumes: say `single: false` if the program can share its files",
        "multiple replicas would share the same volumes; set `single: false` if the app supports this",
    ),
    (
        "they are about HTTP, and the app speaks `tcp`",
        "these options apply only to HTTP apps, but this app uses `tcp`",
    ),
    (
        "it is a folder within what is built, such as `dist`, or `.` for all of it",
        "must be a directory in the build output, such as `dist`, or `.` for the entire output",
    ),
    (
        "it takes neither spaces nor control characters",
        "spaces and control characters are not allowed",
    ),
    (
        "it is an https, ssh, git or file URL, `user@host:path`, or an absolute path",
        "expected an https, ssh, git or file URL, `user@host:path`, or an absolute path",
    ),
    (
        "a file URL names an absolute path, `file:///...`",
        "a file URL must have an absolute path (`file:///...`)",
    ),
    (
        "credentials do not belong into a URL that is stored and shown",
        "the URL must not contain credentials, because it is stored and displayed in plain text",
    ),
    ("its host is not a host name", "the host is not a valid host name"),
    (
        "its scheme is not one of https, ssh, git and file",
        "the scheme must be https, ssh, git or file",
    ),
    // Placement and pushes
    (
        "none has the labels `{selector}`, which its placement asks for: `onward node label NODE LABEL=VALUE` gives them",
        "no node matches the placement selector `{selector}`; add labels with `onward node label NODE LABEL=VALUE`",
    ),
    (
        "it takes a container engine, and none has one: install Docker or Podman, or set `docker_host` in `[apps]`",
        "no node has a container runtime; install Docker or Podman, or set `docker_host` in `[apps]`",
    ),
    (
        "all run containers alone (`driver` in `[apps]`): give the app an `image`, a `dockerfile` or a `base_image`",
        "all nodes are configured to run only containers (`driver` in `[apps]`); set `image`, `dockerfile` \
         or `base_image` for the app",
    ),
    (
        "it is to have {memory} MiB of memory, which none has",
        "the app requires {memory} MiB of memory, which is more than any node has",
    ),
    (
        "a repository has branches and tags, with names of at most 255 bytes",
        "only branches and tags with valid names of up to 255 bytes are accepted",
    ),
    (
        "a repository has at most {REFS_MAX} branches and tags",
        "too many branches and tags (maximum {REFS_MAX} per repository)",
    ),
    (
        "git cannot have it beside `{other}`",
        "the name conflicts with the existing ref `{other}`",
    ),
    // Field names
    ("bytes in the name of a rule", "bytes in a rule's object name"),
    ("roles of a token", "roles for one token"),
    ("name of a certificate", "certificate name"),
    ("label in the name of a certificate", "certificate name component"),
    ("URL of an order", "order URL"),
    ("name of a volume", "volume name"),
    ("path of a volume", "volume path"),
    ("name of an environment", "environment name"),
    ("name of a process", "process name"),
    ("name of a job", "job name"),
    ("schedule of a job", "job schedule"),
    ("time zone of a job", "job time zone"),
    ("host of a route", "route host"),
    ("label in the host of a route", "route host component"),
    ("path of a route", "route path"),
    ("path of the health check", "health check path"),
    ("the name of an asset", "asset name"),
    ("the version", "version"),
    ("the name of a boot template", "boot template name"),
    ("title of a note", "note title"),
    ("kind of BMC", "BMC kind"),
    // Messages that start with a field name match the most texts, so they come last.
    (
        "{field} is not a command: it is blank or contains a zero byte",
        "{field} must be a non-empty command without NUL bytes",
    ),
    (
        "{field} has {count} entries; the most is {ENV_ENTRIES_MAX}",
        "{field} has too many variables: {count} (maximum {ENV_ENTRIES_MAX})",
    ),
    (
        "{field} has {bytes} bytes; the most is {ENV_BYTES_MAX}",
        "{field} is too large: {bytes} bytes (maximum {ENV_BYTES_MAX})",
    ),
    (
        "{field} is {value_ms} ms; it takes {min_ms} to {max_ms}",
        "{field} must be between {min_ms} and {max_ms} ms (got {value_ms} ms)",
    ),
    (
        "{field} has {length} bytes; it takes 1 to {max}",
        "{field} must be 1 to {max} bytes long (got {length})",
    ),
    (
        "{field} `{path}` is not allowed: `/` first, then printable ASCII without spaces",
        "{field} `{path}` is invalid: it must start with `/` and contain only printable ASCII without spaces",
    ),
    (
        "{field} `{}` is not allowed: {rule}",
        "{field} `{}` is invalid: {rule}",
    ),
    ("{field}: {rule}", "{field}: {rule}"),
];
