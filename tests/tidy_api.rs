//! The layers within `api/` and `libs/client`. A module may use its own layer and the layers below it.

use crate::tidy::all_sources;

/// The top-level modules of the server, from the lowest layer to the highest. `*` stands for the areas.
const SERVER: &[&[&str]] = &[
    &["client", "wire"],
    &["convert"],
    &["server"],
    &["subjects"],
    &["areas", "kinds"],
    &["journal"],
    &["*"],
    &["batch", "history", "search"],
    &["router"],
    &["lib", "tests"],
];

const CLIENT: &[&[&str]] = &[
    &["decode", "digest", "endpoints", "spelling"],
    &["backup", "secret", "wire", "yaml"],
    &["transport"],
    &["methods"],
    &["client"],
    &["lib"],
];

#[test]
fn the_api_has_layers() {
    check_layers("api/src", SERVER);
}

#[test]
fn the_client_has_layers() {
    check_layers("libs/client/src", CLIENT);
}

fn check_layers(root: &str, layers: &[&[&str]]) {
    let position = |module: &str| layers.iter().position(|layer| layer.contains(&module));
    let layer = |module: &str| {
        let layer = position(module).or_else(|| position("*"));
        layer.unwrap_or_else(|| panic!("{root}: module `{module}` has no layer"))
    };
    let mut checked = 0;
    for (path, text) in all_sources() {
        let Ok(relative) = path.strip_prefix(root) else {
            continue;
        };
        let module = first_name(relative.to_str().expect("UTF-8"));
        for used in used_modules(&text) {
            assert!(
                layer(&used) <= layer(module),
                "{} uses crate::{used}, which is in a higher layer",
                path.display()
            );
            checked += 1;
        }
    }
    assert!(checked > 0, "{root} has no imports");
}

fn first_name(text: &str) -> &str {
    let mut names = text
        .trim_start()
        .split(|c: char| !c.is_alphanumeric() && c != '_');
    names.next().unwrap_or_default()
}

/// The modules that a file names as `crate::a` or `crate::{a, b}`, outside of comments and unit tests.
fn used_modules(text: &str) -> Vec<String> {
    let lines = text.lines().take_while(|line| *line != "mod tests {");
    let code: String = lines
        .filter(|line| !line.trim_start().starts_with("//"))
        .collect();
    let mut used = Vec::new();
    for path in code.split("crate::").skip(1) {
        used.push(first_name(path).to_owned());
        let mut depth = 0;
        for (index, c) in path.char_indices() {
            depth += i32::from(c == '{') - i32::from(c == '}');
            if depth == 0 {
                break;
            }
            if depth == 1 && matches!(c, '{' | ',') {
                used.push(first_name(&path[index + 1..]).to_owned());
            }
        }
    }
    used.retain(|module| !module.is_empty());
    used
}

#[test]
fn grouped_imports_are_found() {
    let text = "use crate::{a, b::{x, y},\n c,\n};\n// crate::z\nfn f() { crate::d::g(1, h) }";
    assert_eq!(used_modules(text), ["a", "b", "c", "d"]);
}
