//! What the refs of a repository mean for an app that watches it. Pure.

use onward_node::alarms::AppAlarm;
use onward_runner_git::Upstream;
use onward_statemachine::deployments::apps::{self, Name, SourceId, Spec, preview_name};
use onward_statemachine::deployments::instances;
use onward_statemachine::deployments::pushes::{self, BRANCHES, Head, REFS_MAX, Refs, Watch};
use onward_statemachine::{Command, Millis};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// An app that a push may concern.
#[derive(Debug, Clone)]
pub(super) struct Watcher {
    pub(super) app: Name,
    pub(super) spec: Spec,
    /// The repository with the login that the app may use, if it has access at all.
    pub(super) upstream: Option<Upstream>,
    pub(super) running: bool,
    pub(super) watch: Watch,
    /// The branches that have an open pull request.
    pub(super) requested: BTreeSet<String>,
    /// The commit of its last rollout.
    pub(super) rolled_out: Option<SourceId>,
    /// Whether a deploy is still looking up its commit on another Git server. A second one would only supersede it.
    pub(super) is_resolving: bool,
    /// Its previews, by branch.
    pub(super) previews: BTreeMap<String, Name>,
    /// Previews that are still being deleted, and so cannot come back yet.
    pub(super) leaving: Vec<Name>,
}

/// Commands that go together, and the app that they are about.
pub(super) type Step = (Name, Vec<Command>);

/// The steps in their order. The app's own comes last: who has pushed waits for it.
pub(super) fn plan(watcher: &Watcher, refs: &Refs, now: Millis) -> Vec<Step> {
    let Watcher { app, spec, watch, .. } = watcher;
    let own = if spec.follows() {
        pushes::declared_ref(spec, |name| refs.contains_key(name))
    } else {
        None
    };
    let is_branch = |name: &str| {
        name.strip_prefix(BRANCHES)
            .is_some_and(|branch| spec.previews(branch))
    };
    let head = |(name, commit): (&String, &SourceId)| {
        let known = watch.heads.get(name).filter(|head| head.commit == *commit);
        (
            name.clone(),
            known.cloned().unwrap_or(Head {
                commit: commit.clone(),
                since: now,
            }),
        )
    };
    let mut heads = BTreeMap::from_iter(
        refs.iter()
            .filter(|(name, _)| is_branch(name))
            .take(REFS_MAX)
            .map(head),
    );
    let mut steps = previews(watcher, &heads, now);
    let mut commands = Vec::new();
    // A stopped app gets the commit when it runs again.
    if let Some((name, head)) = own.and_then(|own| refs.get_key_value(&own)).map(head) {
        let known = watch.heads.get(&name);
        let may_deploy = watcher.running && !watcher.is_resolving;
        if may_deploy && known != Some(&head) && watcher.rolled_out.as_ref() != Some(&head.commit) {
            // A deploy that names no ref skips commits that were rolled back. Whoever moves a ref of the cluster's own
            // repository to such a commit asks for it; a poll may only be late in noticing it.
            let is_requested = known.is_some() && spec.source.pushed_to().is_some();
            commands.push(Command::Instances(instances::Command::Deploy {
                app: app.clone(),
                reference: is_requested.then(|| spec.source.reference().to_owned()),
            }));
        }
        heads.extend(if may_deploy { Some(head) } else { known.cloned() }.map(|head| (name, head)));
    }
    let gone = watch
        .heads
        .keys()
        .filter(|name| !heads.contains_key(*name))
        .map(|name| (name.clone(), None));
    let new = heads
        .iter()
        .filter(|(name, head)| watch.heads.get(*name) != Some(head));
    let changes =
        BTreeMap::from_iter(gone.chain(new.map(|(name, head)| (name.clone(), Some(head.commit.clone())))));
    if !changes.is_empty() {
        commands.push(Command::Pushes(pushes::Command::Note {
            app: app.clone(),
            heads: changes,
        }));
        steps.push((app.clone(), commands));
    }
    steps
}

/// The alarm for an app whose branch was renamed or deleted on its git server. A push to the cluster reports that itself.
pub(super) fn missing_ref(watcher: &Watcher, refs: &Refs) -> Option<AppAlarm> {
    let Watcher { app, spec, .. } = watcher;
    let reference = spec.source.reference();
    let parent = spec.delivery.parent.as_ref();
    let is_preview = parent.is_some_and(|parent| parent.branch.is_some());
    let is_commit = reference.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !watcher.running || !spec.follows() || spec.source.pushed_to().is_some() || is_preview || is_commit {
        return None;
    }
    if watcher.rolled_out.is_none() || pushes::declared_ref(spec, |name| refs.contains_key(name)).is_some() {
        return None;
    }
    Some(AppAlarm::RefMissing {
        app: app.clone(),
        reference: reference.to_owned(),
    })
}

/// The branches that were pushed to last have previews, up to the limit and until their end.
fn previews(
    Watcher {
        app,
        spec,
        requested,
        previews,
        leaving,
        ..
    }: &Watcher,
    heads: &BTreeMap<String, Head>,
    now: Millis,
) -> Vec<Step> {
    let Some(rules) = &spec.delivery.previews else {
        return Vec::new();
    };
    let mut due = Vec::from_iter(
        heads
            .iter()
            .map(|(name, head)| (name, &name[BRANCHES.len()..], head)),
    );
    due.retain(|(_, branch, head)| {
        rules.end(head.since).is_none_or(|end| now < end)
            && (!rules.pull_requests || requested.contains(*branch))
    });
    due.sort_by_key(|(_, branch, head)| (Reverse(head.since), !previews.contains_key(*branch)));
    due.truncate(rules.limit as usize);
    let over = previews
        .iter()
        .filter(|(branch, _)| !due.iter().any(|(_, other, _)| other == branch));
    let delete = |name: &Name| {
        (
            name.clone(),
            vec![Command::Apps(apps::Command::Delete {
                name: name.clone(),
                expect: None,
            })],
        )
    };
    let mut steps = Vec::from_iter(over.map(|(_, name)| delete(name)));
    for (reference, branch, head) in &due {
        let preview = preview_name(app, branch);
        if previews.contains_key(*branch) || leaving.contains(&preview) {
            continue;
        }
        let declare = apps::Command::Preview {
            name: app.clone(),
            branch: (*branch).to_owned(),
        };
        let note = pushes::Command::Note {
            app: preview.clone(),
            heads: [((*reference).clone(), Some(head.commit.clone()))].into(),
        };
        steps.push((
            preview.clone(),
            vec![Command::Apps(declare), deploy(&preview), Command::Pushes(note)],
        ));
    }
    steps
}

fn deploy(app: &Name) -> Command {
    Command::Instances(instances::Command::Deploy {
        app: app.clone(),
        reference: None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use onward_statemachine::deployments::apps::{Previews, Source};

    fn id(digit: char) -> SourceId {
        SourceId::parse(&digit.to_string().repeat(40)).unwrap()
    }

    /// An app that has noted these branches at these seconds, all at commit `1`.
    fn shop(noted: &[(&str, u64)], previews: &[&str]) -> Watcher {
        let app = Name("shop".to_owned());
        let mut spec = Spec::of(Source::of_pushes(&app, "main"));
        spec.delivery.previews = Some(Previews {
            limit: 2,
            expire_s: 100,
            ..Previews::default()
        });
        let head = |(branch, at): &(&str, u64)| {
            (
                format!("{BRANCHES}{branch}"),
                Head {
                    commit: id('1'),
                    since: Millis(at * 1000),
                },
            )
        };
        Watcher {
            watch: Watch {
                heads: noted.iter().map(head).collect(),
                ..Watch::default()
            },
            previews: previews
                .iter()
                .map(|branch| ((*branch).to_owned(), preview_name(&app, branch)))
                .collect(),
            requested: BTreeSet::new(),
            upstream: None,
            running: true,
            rolled_out: None,
            is_resolving: false,
            leaving: Vec::new(),
            app,
            spec,
        }
    }

    fn done(watcher: &Watcher, branches: &[(&str, char)], second: u64) -> Vec<String> {
        let refs = branches
            .iter()
            .map(|(branch, digit)| (format!("{BRANCHES}{branch}"), id(*digit)))
            .collect();
        let word = |(app, commands): Step| match commands.first()? {
            Command::Apps(apps::Command::Delete { .. }) => Some(format!("delete {app}")),
            Command::Apps(_) => Some(format!("make {app}")),
            Command::Instances(_) => Some(format!("deploy {app}")),
            _ => None,
        };
        plan(watcher, &refs, Millis(second * 1000))
            .into_iter()
            .filter_map(word)
            .collect()
    }

    #[test]
    fn a_commit_is_deployed_once_whatever_serves() {
        let mut watcher = shop(&[("main", 0)], &[]);
        watcher.rolled_out = Some(id('0'));
        assert!(done(&watcher, &[("main", '1')], 1).is_empty(), "a rollback stays");
        assert_eq!(done(&watcher, &[("main", '2')], 1), ["deploy shop"]);
        assert!(
            done(&watcher, &[("main", '0')], 1).is_empty(),
            "it was deployed by hand"
        );
        watcher.is_resolving = true;
        assert!(done(&watcher, &[("main", '2')], 1).is_empty());
        (watcher.running, watcher.is_resolving) = (false, false);
        assert!(
            plan(
                &watcher,
                &[(format!("{BRANCHES}main"), id('2'))].into(),
                Millis(1)
            )
            .is_empty()
        );
    }

    #[test]
    fn a_push_to_the_cluster_deploys_its_commit_even_if_that_was_rolled_back() {
        let refs = Refs::from([(format!("{BRANCHES}main"), id('2'))]);
        let steps = plan(&shop(&[("main", 0)], &[]), &refs, Millis(1));
        let Command::Instances(instances::Command::Deploy { reference, .. }) = &steps[0].1[0] else {
            panic!("{steps:?}");
        };
        assert_eq!(reference.as_deref(), Some("main"));
    }

    #[test]
    fn a_tag_is_deployed_only_if_no_branch_has_its_name() {
        let watcher = shop(&[("main", 0)], &[]);
        let mut refs = Refs::from([("refs/tags/main".to_owned(), id('2'))]);
        let steps = plan(&watcher, &refs, Millis(1));
        assert!(matches!(steps[0].1[0], Command::Instances(_)), "{steps:?}");
        refs.insert(format!("{BRANCHES}main"), id('1'));
        assert!(plan(&watcher, &refs, Millis(1)).is_empty());
    }

    #[test]
    fn a_branch_that_is_gone_from_a_git_server_is_an_alarm() {
        let mut watcher = shop(&[], &[]);
        watcher.spec.source = Source::Repository {
            url: "https://git.test/o/r".to_owned(),
            reference: "master".to_owned(),
        };
        watcher.spec.delivery.push.deploy = Some(true);
        watcher.rolled_out = Some(id('1'));
        let refs = |branch: &str| Refs::from([(format!("{BRANCHES}{branch}"), id('1'))]);
        assert_eq!(missing_ref(&watcher, &refs("master")), None);
        assert!(
            missing_ref(&watcher, &refs("main"))
                .unwrap()
                .to_string()
                .contains("`master`")
        );
    }

    #[test]
    fn the_newest_branches_have_previews_until_they_end() {
        let watcher = shop(&[("main", 0), ("a", 10), ("b", 20)], &["a", "b"]);
        let [main, a, b, c] = ["main", "a", "b", "c"].map(|branch| (branch, '1'));
        assert!(done(&watcher, &[main, a, b], 30).is_empty());
        assert_eq!(
            done(&watcher, &[main, a, b, c], 30),
            ["delete shop-a", "make shop-c"]
        );
        assert_eq!(done(&watcher, &[main, a], 30), ["delete shop-b"]);
        assert_eq!(done(&watcher, &[main, a, b], 110), ["delete shop-a"]);
        let ended = shop(&[("main", 0), ("a", 10)], &[]);
        assert!(done(&ended, &[main, a], 110).is_empty());
        assert_eq!(done(&ended, &[main, ("a", '2')], 110), ["make shop-a"]);
    }
}
