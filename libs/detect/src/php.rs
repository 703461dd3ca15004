//! PHP: Composer, and replacements for the start commands of Heroku's buildpack.

use crate::plan::Plan;
use crate::shell::{print, words};
use crate::source::{Source, items, join, keys, parent, string};
use crate::{DetectError, Language, Requirement};
use serde_json::Value;
use std::collections::BTreeSet;

pub(crate) const PROGRAMS: &[&str] = &["php", "heroku-php-apache2", "heroku-php-nginx"];

const FRAMEWORKS: &[(&str, &str)] = &[
    ("laravel/framework", "Laravel"),
    ("symfony/framework-bundle", "Symfony"),
    ("slim/slim", "Slim"),
    ("cakephp/cakephp", "CakePHP"),
];

const COMPOSER: &str = include_str!("scripts/composer.sh");

pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Plan>, DetectError> {
    let composer = source.json("composer.json")?;
    let index = source.first(&[
        "public/index.php",
        "web/index.php",
        "index.php",
        "public_html/index.php",
    ]);
    let serves_index = source.procfile.is_none() && index.is_some();
    if composer.is_none() && !serves_index && !source.procfile_contains("heroku-php-") {
        return Ok(None);
    }
    let composer = composer.unwrap_or_default();
    let mut plan = Plan::new(Requirement::first_of(
        Language::Php,
        [
            ("composer.json", string(&composer["require"]["php"])),
            (".php-version", source.version_file(".php-version")),
            (".tool-versions", source.tool_version(&["php"])),
        ],
    ));
    plan.dependencies = keys(&composer["require"]).map(str::to_owned).collect();
    plan.framework = plan.find_framework(FRAMEWORKS);
    plan.path.push("vendor/bin");
    install_extensions(source, &composer, &mut plan);
    install(source, &composer, &mut plan);
    match plan.framework {
        Some("Laravel") => {
            plan.set_everywhere("APP_ENV", "production");
            plan.env.insert("LOG_CHANNEL", "stderr");
            plan.notes
                .push("Laravel requires the secret APP_KEY (`php artisan key:generate --show`).".to_owned());
        }
        Some("Symfony") => plan.set_everywhere("APP_ENV", "prod"),
        _ => {}
    }

    plan.run = index.map(|index| format!("exec heroku-php-apache2 {}", parent(index)));
    plan.is_server = index.is_some();
    // Such an app has pages in the root, and an index only for a part of the site, such as `admin`.
    let has_pages = !source.children(".", ".php").is_empty()
        && source
            .children(".", "")
            .iter()
            .any(|it| source.exists(&format!("{it}/index.php")));
    plan.fallback = has_pages.then(|| "exec heroku-php-apache2 .".to_owned());
    let launcher = format!(
        "mkdir -p vendor/bin\ncd vendor/bin\nrm -f heroku-php-apache2 heroku-php-nginx onward-*.php\n\
         {} >onward-router.php\n{} >onward-htaccess.php\n{} >onward-apache.conf\n{} >heroku-php-apache2\n\
         chmod +x heroku-php-apache2\ncp heroku-php-apache2 heroku-php-nginx",
        print(include_str!("scripts/router.php")),
        print(include_str!("scripts/htaccess.php")),
        print(include_str!("scripts/apache.conf")),
        print(include_str!("scripts/heroku-php.sh")),
    );
    plan.install(
        source,
        "the PHP web server setup",
        &[&launcher],
        Vec::new(),
        &["vendor/bin"],
    );
    if serves_index || source.procfile_contains("heroku-php-") {
        plan.env.insert("PHP_CLI_SERVER_WORKERS", "4");
        plan.notes.push(
            "The app runs on Apache, or on PHP's built-in web server if its image or node has no Apache with mod_php. \
             Configuration other than .htaccess is ignored, so files that only it protects are public.".to_owned(),
        );
    }
    if has_installer(source) {
        plan.notes.push(
            "If the app's installer asks for a path, such as that of a database, enter one in $DATA_DIR (`onward exec APP -- \
             printenv DATA_DIR`). The working directory changes with each deploy."
                .to_owned(),
        );
    }
    Ok(Some(plan))
}

/// Whether the app is set up in a browser.
pub(crate) fn has_installer(source: &Source<'_>) -> bool {
    let pages = [
        "install.php",
        "install/index.php",
        "admin/install.php",
        "setup.php",
        "setup/index.php",
    ];
    source.first(&pages).is_some()
}

/// The extensions that the app or one of its locked packages requires.
fn install_extensions(source: &Source<'_>, composer: &Value, plan: &mut Plan) {
    // Composer reports an invalid lock file.
    let lock = source.json("composer.lock").ok().flatten().unwrap_or_default();
    let required = items(&lock["packages"])
        .chain([composer])
        .flat_map(|package| keys(&package["require"]));
    let names = BTreeSet::from_iter(
        required.filter_map(|name| Some(name.strip_prefix("ext-")?.to_lowercase().replace("zend-", ""))),
    );
    let scripts = [
        &format!("set -- {}", words(names)),
        include_str!("scripts/php-extensions.sh"),
    ];
    let inputs = Vec::from_iter(source.first(&["composer.json", "index.php"]).map(str::to_owned));
    plan.install(source, "PHP extensions", &scripts, inputs, &[]);
}

fn install(source: &Source<'_>, composer: &Value, plan: &mut Plan) {
    // Names without a vendor are PHP itself and its extensions.
    let has_packages = plan.dependencies.iter().any(|name| name.contains('/'));
    if !has_packages && composer["autoload"].is_null() && !source.exists("composer.lock") {
        return;
    }
    let vendor = composer["config"]["vendor-dir"]
        .as_str()
        .and_then(|it| join(".", it));
    let vendor = vendor.unwrap_or_else(|| "vendor".to_owned());
    if source.exists(&format!("{vendor}/autoload.php")) {
        plan.notes.push(format!(
            "{vendor} is committed, so no PHP packages are installed."
        ));
        return;
    }
    plan.build_env.insert("COMPOSER_ALLOW_SUPERUSER", "1");
    let unpin = if plan.requirement.is_pin() {
        " --ignore-platform-req=php"
    } else {
        ""
    };
    let command = format!("with_composer install --no-dev --no-interaction --no-progress{unpin}");
    let repositories = &composer["repositories"];
    let mut repositories = items(repositories).chain(keys(repositories).map(|name| &repositories[name]));
    let is_local =
        repositories.any(|repository| repository["type"] == "path" || repository["type"] == "artifact");
    // These settings read or write files outside `vendor`.
    let settings = [
        "installer-paths",
        "patches",
        "merge-plugin",
        "wordpress-install-dir",
    ];
    let is_custom = settings.iter().any(|name| !composer["extra"][name].is_null())
        || !composer["config"]["vendor-dir"].is_null();
    // The autoloader and the scripts depend on the source, so only the download is cached.
    if has_packages && !is_local && !is_custom && source.exists("composer.lock") {
        let inputs = source.files(&["composer.json", "composer.lock", "auth.json", "symfony.lock"]);
        let download = format!("{command} --no-scripts --no-autoloader");
        plan.install(source, "Composer", &[COMPOSER, &download], inputs, &["vendor"]);
    }
    let finish = format!("{command} --optimize-autoloader");
    plan.install(
        source,
        "composer install",
        &[COMPOSER, &finish],
        Vec::new(),
        &["vendor"],
    );
}
