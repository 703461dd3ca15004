//! Compares buckets with a model, on random histories that are too long for a script.

use super::*;
use crate::core::{Actor, MemoryStore, Millis, Revision, Txn};
use crate::deployments::addons::{self, Report, Service};
use crate::deployments::apps::{self, Name};
use crate::files::{self, Digest};
use crate::{Command as AnyCommand, CommandId, Envelope, Outcome, apply::apply_envelope, secrets, system};
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use std::collections::{BTreeMap, BTreeSet};

/// The sizes of the objects, which also identify their content.
type Model = BTreeMap<String, u64>;

#[derive(Default)]
struct Site {
    store: MemoryStore,
    revision: u64,
    now: Millis,
}

impl Site {
    fn with_buckets<const N: usize>(apps: [&str; N]) -> (Site, [Name; N]) {
        let mut site = Site::default();
        site.run(AnyCommand::System(system::Command::RaiseFeatureLevel {
            level: FEATURE_LEVEL,
        }));
        site.run(AnyCommand::Secrets(secrets::Command::SetKey {
            by_servers: vec![1],
            by_recovery: vec![2],
            sealed: BTreeMap::new(),
            expect: Revision(0),
        }));
        let buckets = apps.map(|app| site.add_bucket(app));
        (site, buckets)
    }

    fn add_bucket(&mut self, app: &str) -> Name {
        let source = apps::Source::Repository {
            url: "/srv/app".to_owned(),
            reference: "main".to_owned(),
        };
        let mut spec = apps::Spec::of(source);
        "./web".clone_into(&mut spec.run);
        let (app, bucket) = (Name(app.to_owned()), Name(format!("{app}-s3-1")));
        self.run(AnyCommand::Apps(apps::Command::Set {
            name: app.clone(),
            spec: Box::new(spec),
            expect: None,
        }));
        let id = addons::Id {
            app,
            kind: KIND.to_owned(),
        };
        self.run(AnyCommand::Addons(addons::Command::Add { id: id.clone() }));
        self.run(AnyCommand::Addons(addons::Command::Report {
            id,
            requested: Revision(self.revision),
            report: Report::Assigned(Service {
                app: bucket.clone(),
                database: bucket.0.clone(),
                server_secret: None,
            }),
        }));
        self.run(AnyCommand::Buckets(Command::Create {
            bucket: bucket.clone(),
        }));
        bucket
    }

    fn attempt(&mut self, command: AnyCommand) -> Outcome {
        self.revision += 1;
        self.now.0 += 1;
        let envelope = Envelope {
            command_id: CommandId::at(self.now, uuid::Uuid::from_u128(7 << 76)),
            actor: Actor::new("test"),
            proposed_at: self.now,
            command,
        };
        let mut txn = Txn::new(&self.store);
        let outcome = apply_envelope(&mut txn, Revision(self.revision), envelope).unwrap();
        let changes = txn.into_changes();
        self.store.write(changes);
        outcome
    }

    fn run(&mut self, command: AnyCommand) {
        let outcome = self.attempt(command);
        assert!(matches!(outcome, Outcome::Accepted { .. }), "{outcome:?}");
    }

    /// `None` deletes the object.
    fn set(&mut self, bucket: &Name, key: &str, size: Option<u64>) {
        let (bucket, key) = (bucket.clone(), key.to_owned());
        let Some(size) = size else {
            return self.run(AnyCommand::Buckets(Command::Delete {
                bucket,
                keys: [key].into(),
                if_match: None,
            }));
        };
        let digest = Digest::of(&size.to_be_bytes());
        let object = Object {
            chunks: vec![Chunk { digest, size }],
            etag: size.to_string(),
            checksum: None,
            headers: Headers::new(),
            modified_at: Millis(0),
            upload: None,
        };
        self.run(AnyCommand::Buckets(Command::Put {
            bucket,
            key,
            object: Box::new(object),
            origin: Origin::Received,
            condition: Condition::default(),
            quota: Quota::default(),
        }));
    }

    fn begin_restore(&mut self, bucket: &Name, source: &Name, target: Target) {
        self.run(AnyCommand::Buckets(Command::Restore {
            bucket: bucket.clone(),
            source: source.clone(),
            target,
            database: None,
        }));
    }

    fn step(&mut self, bucket: &Name) {
        self.run(AnyCommand::Buckets(Command::Maintain {
            bucket: bucket.clone(),
        }));
    }

    /// Does all the work that is due, and returns the objects.
    fn settle(&mut self, bucket: &Name) -> Model {
        while is_due(&self.store, bucket, self.now).unwrap() {
            self.step(bucket);
        }
        assert_eq!(crate::check::check(&self.store).unwrap(), []);
        let listing = list(&self.store, bucket, ("", None), None, usize::MAX).unwrap();
        let objects = listing.objects.into_iter();
        objects.map(|(key, object)| (key, object.size())).collect()
    }
}

fn config() -> ProptestConfig {
    ProptestConfig {
        cases: 48,
        rng_seed: RngSeed::Fixed(129),
        failure_persistence: None,
        ..ProptestConfig::default()
    }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn pages_of_a_listing_have_every_key_or_its_group_once(
        keys in prop::collection::btree_set("[ab/\té]{1,5}", 0..30),
        prefix in "[ab/]{0,2}",
        delimiter in prop::option::of("[a/]{1,2}"),
        limit in 1..5usize,
    ) {
        let (mut site, [bucket]) = Site::with_buckets(["shop"]);
        for key in &keys {
            site.set(&bucket, key, Some(1));
        }
        let expected: BTreeSet<&str> = keys
            .iter()
            .filter_map(|key| {
                let rest = key.strip_prefix(&prefix)?;
                let end = delimiter.as_ref().and_then(|it| Some(rest.find(it)? + it.len()));
                Some(end.map_or(key.as_str(), |end| &key[..prefix.len() + end]))
            })
            .collect();
        let (mut found, mut after) = (Vec::new(), None);
        loop {
            let page = list(&site.store, &bucket, (&prefix, delimiter.as_deref()), after.as_deref(), limit).unwrap();
            let mut names: Vec<_> = page.objects.into_iter().map(|(key, _)| key).chain(page.groups).collect();
            prop_assert!(names.len() == limit || page.next.is_none());
            names.sort();
            found.extend(names);
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        prop_assert_eq!(found, Vec::from_iter(expected));
    }

    #[test]
    fn a_restore_gives_the_state_of_any_moment_and_can_be_undone(
        changes in prop::collection::vec(("[a-e]", prop::option::of(0..4u64)), 1..30),
        moment in any::<prop::sample::Index>(),
    ) {
        let (mut site, [bucket, other]) = Site::with_buckets(["shop", "copy"]);
        site.set(&other, "only here", Some(9));
        let (mut model, mut states) = (Model::new(), Vec::new());
        for (key, size) in changes {
            site.set(&bucket, &key, size);
            match size {
                Some(size) => model.insert(key, size),
                None => model.remove(&key),
            };
            states.push((site.now, model.clone()));
        }
        let (at, state) = moment.get(&states);
        for (restored, before) in [(&other, [("only here".to_owned(), 9)].into()), (&bucket, model)] {
            site.begin_restore(restored, &bucket, Target::Time(*at));
            prop_assert_eq!(&site.settle(restored), state);
            site.begin_restore(restored, restored, Target::Undo);
            prop_assert_eq!(site.settle(restored), before);
        }
    }
}

#[test]
fn a_restore_of_several_steps_can_be_undone_halfway() {
    let (mut site, [bucket]) = Site::with_buckets(["shop"]);
    let empty_at = site.now;
    for number in 0..600 {
        site.set(&bucket, &number.to_string(), Some(number));
    }
    let full = site.settle(&bucket);
    site.begin_restore(&bucket, &bucket, Target::Time(empty_at));
    site.step(&bucket);
    assert!((1..600).contains(&usage(&site.store, &bucket).unwrap().objects));
    site.begin_restore(&bucket, &bucket, Target::Undo);
    assert_eq!(site.settle(&bucket), full);
}

#[test]
fn replaced_content_is_released_after_the_recovery_period() {
    let (mut site, [bucket]) = Site::with_buckets(["shop"]);
    site.set(&bucket, "a", Some(100));
    let at = site.now;
    site.set(&bucket, "a", Some(20));
    site.now.0 += 6 * DAY_MS;
    site.settle(&bucket);
    assert_eq!(files::total(&site.store).unwrap().bytes, 120);
    site.now.0 += 2 * DAY_MS;
    assert_eq!(site.settle(&bucket), [("a".to_owned(), 20)].into());
    assert_eq!(usage(&site.store, &bucket).unwrap().history_bytes, 0);
    let digest = Digest::of(&100u64.to_be_bytes());
    assert!(files::content(&site.store, &digest).unwrap().is_none());
    let outcome = site.attempt(AnyCommand::Buckets(Command::Restore {
        bucket: bucket.clone(),
        source: bucket,
        target: Target::Time(at),
        database: None,
    }));
    assert!(matches!(
        outcome,
        Outcome::Refused {
            refusal: crate::Refusal::Buckets(Refusal::NotRecoverable),
            ..
        }
    ));
}
