//! MkDocs, Sphinx and Hugo, for a tree that has nothing else to run.

use crate::plan::Plan;
use crate::source::{Source, parent, regex};
use crate::{DetectError, Language, Requirement, Site, node, python};

pub(crate) const MKDOCS_FILES: &[&str] = &["mkdocs.yml", "mkdocs.yaml"];
pub(crate) const HUGO_FILES: &[&str] = &[
    "hugo.toml",
    "hugo.yaml",
    "hugo.yml",
    "hugo.json",
    "config/_default/hugo.toml",
];
/// Other programs use these names too.
const FORMER_HUGO_FILES: &[&str] = &[
    "config.toml",
    "config.yaml",
    "config.yml",
    "config/_default/config.toml",
];
const SPHINX_FILES: &[&str] = &[
    "conf.py",
    "source/conf.py",
    "docs/conf.py",
    "docs/source/conf.py",
    "doc/conf.py",
    "doc/source/conf.py",
];

/// Words of a configuration, and the packages that provide them. Many sites list no requirements.
const PACKAGES: [(&str, &str); 7] = [
    ("material", "mkdocs-material"),
    ("pymdownx", "pymdown-extensions"),
    ("sphinx_rtd_theme", "sphinx-rtd-theme"),
    ("furo", "furo"),
    ("pydata_sphinx_theme", "pydata-sphinx-theme"),
    ("sphinx_book_theme", "sphinx-book-theme"),
    ("myst_parser", "myst-parser"),
];

/// The plan that creates the site comes first.
pub(crate) fn detect(source: &Source<'_>) -> Result<Option<Vec<Plan>>, DetectError> {
    let has_index = |file: &&&str| {
        ["rst", "md"]
            .iter()
            .any(|end| source.exists(&file.replace("conf.py", &format!("index.{end}"))))
    };
    if let Some(file) = source.first(MKDOCS_FILES) {
        let plan = with_python(source, "mkdocs", file)?;
        Ok(Some(vec![site(
            plan,
            "MkDocs",
            "python -m mkdocs build --site-dir site",
            "site",
        )]))
    } else if let Some(file) = SPHINX_FILES
        .iter()
        .filter(has_index)
        .find(|file| source.exists(file))
    {
        let plan = with_python(source, "sphinx", file)?;
        // Sphinx would take the installed packages' files for pages.
        let exclude = if parent(file) == "." {
            r#"printf '\nexclude_patterns = [*globals().get("exclude_patterns", []), ".venv"]\n' >>conf.py && "#
        } else {
            ""
        };
        let build = format!(
            "{exclude}python -m sphinx -b html -d _build/doctrees {} _build/html",
            parent(file)
        );
        Ok(Some(vec![site(plan, "Sphinx", &build, "_build/html")]))
    } else if source.first(HUGO_FILES).is_some()
        || regex(r"(?mi)^baseurl\s*[=:]").is_match(&source.text(FORMER_HUGO_FILES))
    {
        hugo(source).map(Some)
    } else {
        Ok(None)
    }
}

fn site(mut plan: Plan, framework: &'static str, build: &str, directory: &str) -> Plan {
    plan.framework = Some(framework);
    plan.build = Some(build.to_owned());
    plan.site = Some(Site {
        directory: directory.to_owned(),
        spa: false,
    });
    plan
}

fn with_python(source: &Source<'_>, generator: &str, configuration: &str) -> Result<Plan, DetectError> {
    let text = source.text(&[configuration]);
    let is_named = |word: &str| {
        text.split(|c: char| !c.is_alphanumeric() && c != '_')
            .any(|it| it == word)
    };
    let mut packages = vec![generator];
    packages.extend(
        PACKAGES
            .iter()
            .filter(|(word, _)| is_named(word))
            .map(|(_, package)| *package),
    );
    python::for_documentation(source, &packages)
}

fn hugo(source: &Source<'_>) -> Result<Vec<Plan>, DetectError> {
    let mut plan = Plan::new(Requirement {
        language: Language::Go,
        constraint: String::new(),
        tested: None,
        file: None,
    });
    plan.needs_runtime = false;
    // Hugo succeeds without a home page if its theme is missing.
    let build = "command -v hugo >/dev/null || { echo 'Hugo is not installed; install it on the nodes, or add hugo to system_packages \
        with a base_image'; exit 1; }; hugo --baseURL \"${HUGO_BASEURL:-/}\" --destination public || exit; \
        [ -e public/index.html ] || { echo 'Hugo created no index.html; check that the theme is in the repository'; exit 1; }";
    // Themes use PostCSS and Tailwind, and the build script usually runs Hugo itself.
    let tools = node::detect(source)?.map(|tools| Plan { build: None, ..tools });
    Ok([site(plan, "Hugo", build, "public")]
        .into_iter()
        .chain(tools)
        .collect())
}
