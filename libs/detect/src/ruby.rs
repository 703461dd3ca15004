//! Ruby: Bundler, Rails and Rack.

use crate::plan::Plan;
use crate::source::{Source, capture, captures, regex};
use crate::{DetectError, Language, Requirement};

pub(crate) const PROGRAMS: &[&str] = &[
    "ruby", "bundle", "rails", "rake", "rackup", "puma", "unicorn", "sidekiq",
];

const FRAMEWORKS: &[(&str, &str)] = &[
    ("rails", "Rails"),
    ("railties", "Rails"),
    ("sinatra", "Sinatra"),
    ("hanami", "Hanami"),
    ("roda", "Roda"),
    ("rack", "Rack"),
    ("puma", "Rack"),
];

/// Bundler rejects any other patch release than the one that the Gemfile names.
const UNPIN: &str = r"sed -i -E 's/^([[:space:]]*ruby[ (])/# \1/' Gemfile";

pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Plan>, DetectError> {
    let Some(gemfile) = source.read("Gemfile") else {
        return Ok(None);
    };
    let line = capture(r#"(?m)^\s*ruby[ (]\s*((?:['"][^'"\n]+['"][, ]*)+)"#, &gemfile);
    let declared = line.map(|line| captures(r#"['"]([^'"]+)['"]"#, &line).join(", "));
    let lock = source.text(&["Gemfile.lock"]);
    let mut plan = Plan::new(Requirement::first_of(
        Language::Ruby,
        [
            ("Gemfile", declared),
            (".ruby-version", source.version_file(".ruby-version")),
            (".tool-versions", source.tool_version(&["ruby"])),
            ("Gemfile.lock", capture(r"RUBY VERSION\s+ruby ([0-9.]+)", &lock)),
        ],
    ));
    plan.dependencies = captures(r#"(?m)^\s*gem[ (]\s*['"]([^'"]+)"#, &gemfile)
        .into_iter()
        .collect();
    plan.framework = plan.find_framework(FRAMEWORKS);
    plan.set_everywhere("RACK_ENV", "production");
    plan.set_everywhere("LANG", "C.UTF-8");
    install(source, &gemfile, &mut plan);

    if plan.framework == Some("Rails") && source.exists("config/application.rb") {
        rails(source, &mut plan);
    } else if source.exists("config.ru") {
        let run = if plan.depends_on("puma") {
            r#"exec bundle exec puma --bind "tcp://$HOST:$PORT""#
        } else {
            r#"exec bundle exec rackup --host "$HOST" --port "$PORT""#
        };
        plan.run = Some(run.to_owned());
    } else if let Some(file) = source.first(&["app.rb", "server.rb", "main.rb"]) {
        let listen = if plan.depends_on("sinatra") {
            r#" -o "$HOST" -p "$PORT""#
        } else {
            ""
        };
        plan.run = Some(format!("exec bundle exec ruby {file}{listen}"));
    }
    plan.is_server = plan.run.is_some() && plan.framework.is_some();
    Ok(Some(plan))
}

fn install(source: &Source<'_>, gemfile: &str, plan: &mut Plan) {
    // The official images point this outside the app.
    plan.set_everywhere("BUNDLE_APP_CONFIG", ".onward/bundle");
    plan.set_everywhere("BUNDLE_WITHOUT", "development:test");
    plan.build_env.insert("BUNDLE_SILENCE_ROOT_WARNING", "1");
    plan.path.push(".onward/ruby/bin");
    let unpin = if plan.requirement.is_pin() { UNPIN } else { "" };
    let is_vendored = source.exists("vendor/cache");
    let arguments = if is_vendored { "set -- --local" } else { "set --" };
    let local = regex(
        r"(?m)^[^#\n]*(?:\b(?:gemspec|eval_gemfile|require_relative|File\.|Dir[.\[])|\bpath(?::| )|:path\b)",
    );
    let inputs = if is_vendored || local.is_match(gemfile) {
        Vec::new()
    } else {
        source.files(&["Gemfile", "Gemfile.lock", ".ruby-version", ".tool-versions"])
    };
    let scripts = [unpin, arguments, include_str!("scripts/bundle.sh")];
    plan.install(
        source,
        "Bundler",
        &scripts,
        inputs,
        &["vendor/bundle", ".onward/bundle"],
    );
    // The first step may change the Gemfile and add this platform to the lock file, and neither is cached.
    // Binstubs let a Procfile omit `bundle exec`.
    let finish = "bundle check >/dev/null 2>&1 || bundle install --local --quiet\n\
                  BUNDLE_BIN=.onward/ruby/bin bundle binstubs --all >/dev/null 2>&1 || true\n\
                  rm -f .onward/ruby/bin/bundle .onward/ruby/bin/bundler";
    plan.install(
        source,
        "bundle check",
        &[unpin, finish],
        Vec::new(),
        &[".onward/ruby"],
    );
}

fn rails(source: &Source<'_>, plan: &mut Plan) {
    plan.set_everywhere("RAILS_ENV", "production");
    plan.env.insert("RAILS_LOG_TO_STDOUT", "1");
    plan.env.insert("RAILS_SERVE_STATIC_FILES", "1");
    let pipelines = [
        "sprockets",
        "sprockets-rails",
        "sass-rails",
        "propshaft",
        "webpacker",
        "shakapacker",
        "vite_rails",
    ];
    if pipelines.iter().any(|name| plan.depends_on(name)) || source.exists("app/assets/config/manifest.js") {
        // Rails does not load without a key, although compiling assets does not use it.
        plan.build = Some(
            r#"SECRET_KEY_BASE="${SECRET_KEY_BASE:-unused}" bundle exec rake assets:precompile"#.to_owned(),
        );
    }
    plan.run = Some(r#"exec bundle exec rails server --binding "$HOST" --port "$PORT""#.to_owned());
    plan.notes.push(
        "Rails requires the secret SECRET_KEY_BASE (generate it with `openssl rand -hex 64`), or RAILS_MASTER_KEY \
         if the app uses encrypted credentials."
            .to_owned(),
    );
}
