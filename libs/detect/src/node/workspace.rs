//! npm, pnpm and Yarn workspaces, which are installed at their root and run in a member.

use super::install::Manager;
use super::{Package, configure_start};
use crate::Tree;
use crate::plan::Plan;
use crate::shell::word;
use crate::source::{Source, capture, captures, items, parent, string};
use crate::tree::Subtree;
use std::collections::BTreeSet;

struct Member<'a> {
    tree: Subtree<'a>,
    package: Package,
}

impl Member<'_> {
    fn name(&self) -> &str {
        self.package.0["name"].as_str().unwrap_or_default()
    }

    fn build(&self, manager: &Manager) -> Option<String> {
        Some(format!(
            "{} run {}",
            manager.program(),
            self.package.build_script()?
        ))
    }
}

fn read_package(tree: &dyn Tree) -> Option<Package> {
    Source::new(tree).json("package.json").ok()?.map(Package)
}

fn members<'a>(source: &Source<'a>, root: &Package) -> Vec<Member<'a>> {
    let listed = &root.0["workspaces"];
    let mut patterns = Vec::from_iter(items(listed).chain(items(&listed["packages"])).filter_map(string));
    if let Some(list) = capture(
        r"(?m)^packages:(.*(?:\n(?:[ #-].*)?)*)",
        &source.text(&["pnpm-workspace.yaml"]),
    ) {
        patterns.extend(captures(r#"(?m)(?:^\s*-|[\[,])\s*["']?([^"'\s,\]]+)"#, &list));
    }
    let trees = source.members(&patterns, "package.json").into_iter();
    trees
        .filter_map(|tree| {
            Some(Member {
                package: read_package(&tree)?,
                tree,
            })
        })
        .collect()
}

/// Builds and starts the only app of a workspace.
pub(super) fn configure(source: &Source<'_>, root: &Package, manager: &Manager, plan: &mut Plan) {
    let members = members(source, root);
    let is_library = |member: &Member<'_>| members.iter().any(|other| other.package.has(member.name()));
    let apps = members
        .iter()
        .filter(|member| !is_library(member))
        .filter_map(|member| {
            let mut found = Plan::new(plan.requirement.clone());
            found.dependencies = member.package.dependencies().map(str::to_owned).collect();
            found.build = member.build(manager);
            configure_start(&Source::new(&member.tree), &member.package, &mut found);
            let is_app = found.is_server || found.site.is_some() || member.package.script("start").is_some();
            is_app.then(|| (member.tree.directory.clone(), (member, found)))
        });
    let apps = apps.collect();
    let Some((directory, (member, found))) = plan.only_member(apps) else {
        return;
    };
    let build_all = plan.build.take();
    plan.adopt_member(&directory, found);
    let mut steps = library_builds(member, &members, manager, &mut BTreeSet::new());
    steps.extend(plan.build.take());
    plan.build = build_all.or_else(|| (!steps.is_empty()).then(|| steps.join(" && ")));
}

/// The builds of the members that a member depends on, each after those that it needs.
fn library_builds(
    member: &Member<'_>,
    members: &[Member<'_>],
    manager: &Manager,
    seen: &mut BTreeSet<String>,
) -> Vec<String> {
    let mut steps = Vec::new();
    for library in members.iter().filter(|it| member.package.has(it.name())) {
        if seen.insert(library.name().to_owned()) {
            steps.extend(library_builds(library, members, manager, seen));
            steps.extend(
                library
                    .build(manager)
                    .map(|build| format!("(cd ./{} && {build})", word(&library.tree.directory))),
            );
        }
    }
    steps
}

/// Checks that a directory can be installed without the rest of the repository. Otherwise, the package manager would look for the
/// repository's own packages in the public registry, where anyone could have published that name.
pub fn check_member(repository: &dyn Tree, directory: &str) -> Result<(), String> {
    let subtree = |directory: &str| Subtree {
        tree: repository,
        directory: directory.to_owned(),
    };
    let Some(package) = read_package(&subtree(directory)) else {
        return Ok(());
    };
    let is_local = |member: &Member<'_>| {
        let mut versions = ["dependencies", "devDependencies"]
            .into_iter()
            .filter_map(|field| package.0[field][member.name()].as_str());
        versions.any(|it| {
            it == "*"
                || it.starts_with("workspace:")
                || it.starts_with("file:")
                || member.package.0["private"] == true
        })
    };
    let mut root = directory;
    while root != "." {
        root = parent(root);
        let tree = subtree(root);
        let Some(workspace) = read_package(&tree) else {
            continue;
        };
        if let Some(sibling) = members(&Source::new(&tree), &workspace)
            .into_iter()
            .find(is_local)
        {
            let advice = if root == "." {
                "remove `directory`".to_owned()
            } else {
                format!("set `directory` to `{root}`")
            };
            return Err(format!(
                "`{directory}` needs the package `{}` of its workspace, which `directory` leaves out; {advice}, so that Onward \
                 installs the whole workspace",
                sibling.name().escape_debug()
            ));
        }
    }
    Ok(())
}
