//! Declarations that were stored before the rules of isolation existed.

use super::*;
use crate::core::{Actor, CommandId, MemoryStore, Millis, Revision, Txn, codec};
use crate::deployments::instances;
use crate::{Command as AnyCommand, Envelope, Outcome, access, apply, system};

#[derive(Default)]
struct Site {
    store: MemoryStore,
    revision: u64,
}

impl Site {
    /// A site at the level before isolation that requires access. Token `blue` may write `app/blue*`, and `root` everything.
    fn new() -> Site {
        let mut site = Site::default();
        site.raise(ISOLATION_FEATURE_LEVEL - 1);
        let token = |name: &str, role: &str, byte| access::Command::CreateToken {
            name: name.to_owned(),
            hash: [byte; 32],
            roles: vec![role.to_owned()],
            expires: None,
        };
        let role = access::Command::SetRole {
            name: "blue".to_owned(),
            rules: vec!["read,write app/blue*".parse().unwrap()],
            expect: None,
        };
        for command in [
            role,
            token("blue", "blue", 1),
            token("root", "admin", 2),
            access::Command::Require,
        ] {
            site.accept("test", AnyCommand::Access(command));
        }
        site
    }

    fn accept(&mut self, actor: &str, command: AnyCommand) {
        self.revision += 1;
        let now = Millis(1_000_000 + self.revision);
        let envelope = Envelope {
            command_id: CommandId(uuid::Builder::from_unix_timestamp_millis(now.0, &[0; 10]).into_uuid()),
            actor: Actor::new(actor),
            proposed_at: now,
            command,
        };
        let mut txn = Txn::new(&self.store);
        let outcome = apply::apply(&mut txn, Revision(self.revision), &codec::encode(&envelope)).unwrap();
        assert!(matches!(outcome, Outcome::Accepted { .. }), "{outcome:?}");
        let changes = txn.into_changes();
        self.store.write(changes);
    }

    fn raise(&mut self, level: u32) {
        self.accept(
            "test",
            AnyCommand::System(system::Command::RaiseFeatureLevel { level }),
        );
    }

    /// Changes the declaration of an app with a token.
    fn set(&mut self, token: &str, app: &str, change: impl FnOnce(&mut Spec)) {
        let name = Name(app.to_owned());
        let stored = get(&self.store, &name).unwrap().map(|row| row.spec);
        let mut spec = Box::new(stored.unwrap_or(Spec::of(Source::of_pushes(&name, "main"))));
        change(&mut spec);
        let command = Command::Set {
            name,
            spec,
            expect: None,
        };
        self.accept(&format!("token:{token}"), AnyCommand::Apps(command));
    }

    fn assert_broken(&self, expected: &[&str]) {
        let rules = Rules::read(&self.store).unwrap();
        let all = list(&self.store, None, usize::MAX).unwrap().items;
        let broken = Vec::from_iter(
            all.iter()
                .flat_map(|(app, row)| rules.broken_by(app, &row.spec).unwrap()),
        );
        assert_eq!(broken.len(), expected.len(), "{broken:#?}");
        for (rule, expected) in broken.iter().zip(expected) {
            assert!(format!("{rule:?}").contains(expected), "{rule:?}");
        }
    }
}

fn route(host: &str, path: &str) -> Route {
    Route {
        host: host.to_owned(),
        path: path.to_owned(),
    }
}

#[test]
fn a_stored_declaration_that_breaks_a_rule_stays_with_an_alarm() {
    let mut site = Site::new();
    site.set("root", "red", |spec| spec.routes = vec![route("red.test", "/")]);
    site.set("blue", "blue", |spec| {
        spec.routes = vec![
            route("red.apps.onward.internal", "/"),
            route("red.test", "/login"),
        ];
        spec.ports = [(61_008, None)].into();
        spec.build_env = [("BUILDKIT_SYNTAX".to_owned(), EnvValue::Plain("x".to_owned()))].into();
    });
    site.raise(ISOLATION_FEATURE_LEVEL);
    site.set("blue", "blue", |spec| spec.replicas = 2);
    let address = "AddressOverridden";
    site.assert_broken(&[address, "belongs to app `red`", "port: 61008", "BUILDKIT_SYNTAX"]);

    // An administrator can approve the shared host, and nothing else.
    site.set("root", "blue", |_| {});
    site.assert_broken(&[address, "port: 61008", "BUILDKIT_SYNTAX"]);
    site.set("blue", "blue", |spec| {
        spec.routes.remove(0);
        spec.ports.clear();
        spec.build_env.clear();
    });
    site.assert_broken(&[]);
}

#[test]
fn an_existing_preview_of_a_pushed_app_deploys_without_the_variables_of_production() {
    let mut site = Site::new();
    site.set("blue", "blue", |spec| {
        spec.env = [(
            "DATABASE_URL".to_owned(),
            EnvValue::Plain("production".to_owned()),
        )]
        .into();
        spec.delivery.previews = Some(Previews::default());
    });
    let name = Name("blue".to_owned());
    let preview = preview_name(&name, "fix");
    let branch = "fix".to_owned();
    site.accept("test", AnyCommand::Apps(Command::Preview { name, branch }));
    site.raise(ISOLATION_FEATURE_LEVEL);
    site.assert_broken(&["NotIsolated"]);

    let deploy = instances::Command::Deploy {
        app: preview.clone(),
        reference: None,
    };
    site.accept("test", AnyCommand::Instances(deploy));
    let rollout = instances::rollout(&site.store, &preview, instances::RolloutNumber(1)).unwrap();
    let instances::Kind::Deploy { spec: Some(spec), .. } = rollout.unwrap().kind else {
        panic!("not a deploy");
    };
    assert!(spec.env.is_empty() && spec.web_only);

    site.set("blue", "blue", |_| {});
    site.assert_broken(&[]);
}
