//! What the simulated site must do.

use super::*;

#[test]
fn random_histories_settle_within_the_nodes_resources() {
    for seed in 0..12 {
        eprintln!("seed {seed}");
        let mut site = Site::new(seed);
        site.faults = 0.15;
        for _ in 0..30 {
            site.random_change();
            for _ in 0..site.rng.random_range(0..12) {
                site.round();
            }
        }
        site.settle();
        for (name, app) in site.snapshot.desired.apps() {
            let is_whole = app.processes.iter().all(|process| {
                let replicas = app.serving.copies_of(&process.name);
                replicas
                    .filter(|active| !site.lost.contains(&active.node))
                    .count()
                    == process.replicas
            });
            let is_done = app.rollout.is_none() && (is_whole || app.serving.release.is_none());
            assert!(
                is_done || app.pending.is_some(),
                "{name} is incomplete without a reason: {app:#?}"
            );
        }
    }
}

#[test]
fn a_batch_is_placed_in_one_entry_and_spread_over_racks() {
    let mut site = Site::new(0);
    site.deploy("web", spec(3));
    site.settle();
    assert_eq!(site.nodes_of("web"), [1, 3, 5]);
    let before = site.revision;
    site.declare("web", spec(600));
    site.settle();
    assert_eq!(
        site.nodes_of("web"),
        Vec::from_iter((1..=NODES).flat_map(|node| [node; 100]))
    );
    assert_eq!(
        site.revision - before,
        3 + NODES,
        "the change, the rollout, one launch, and one report per node"
    );
    site.lost.extend([NodeId(5), NodeId(6)]);
    site.settle();
    assert_eq!(
        site.nodes_of("web"),
        Vec::from_iter((1..=4).flat_map(|node| [node; 150]))
    );
}

#[test]
fn a_rollout_replaces_at_most_its_batch_at_a_time() {
    for batch in [1, 4] {
        let mut site = Site::new(0);
        site.deploy("web", spec(12));
        site.settle();
        site.deploy(
            "web",
            Spec {
                rollout_batch: batch,
                ..spec(12)
            },
        );
        let mut most = 0;
        while site.app("web").rollout.is_some() {
            let plan = site.plan();
            for command in plan
                .commands
                .into_iter()
                .map(|(_, command)| command)
                .chain(plan.launches)
            {
                site.apply(command);
            }
            site.round();
            let launched = site.app("web").live.iter().filter(|(_, row)| row.rollout.0 == 2);
            let mut entries: BTreeMap<Revision, u32> = BTreeMap::new();
            launched.for_each(|(id, _)| *entries.entry(id.created).or_default() += 1);
            most = entries.into_values().fold(most, u32::max);
            assert!(site.app("web").serving.active.len() >= 12);
        }
        assert_eq!(most, batch);
    }
}

#[test]
fn replicas_that_fit_nowhere_are_pending_and_a_full_site_still_deploys() {
    let mut site = Site::new(0);
    site.apply(Command::Nodes(nodes::Command::Drain { node: NodeId(6) }));
    let gpu = |replicas| Spec {
        reserve: web(Reserve {
            gpus: 1,
            ..Reserve::default()
        }),
        ..spec(replicas)
    };
    for release in [1, 2] {
        site.deploy("train", gpu(13));
        site.settle();
        let app = site.app("train");
        assert_eq!(
            app.pending.as_deref(),
            Some("no node for 3 replicas of `web`: not enough free GPUs (5 nodes), drained (1 node)")
        );
        assert_eq!(
            Vec::from_iter(app.serving.active.iter().map(|active| active.release.0)),
            [release; 10]
        );
    }
    site.apply(Command::Nodes(nodes::Command::Resume { node: NodeId(6) }));
    site.declare("train", gpu(12));
    site.settle();
    assert_eq!(
        (site.nodes_of("train").len(), &site.app("train").pending),
        (12, &None)
    );
}

#[test]
fn tasks_stay_within_their_limits_and_survive_a_lost_node() {
    let mut site = Site::new(0);
    let queue = jobs::QueueOptions {
        concurrency: 5,
        retries: 100,
        backoff_s: 0,
        selector: Some("rack=3".into()),
        ..Default::default()
    };
    let job = jobs::Job {
        schedule: None,
        timezone: None,
        run: "work".into(),
        timeout_s: None,
        queue,
    };
    site.deploy(
        "web",
        Spec {
            jobs: [("work".to_owned(), job)].into(),
            ..spec(1)
        },
    );
    site.settle();
    let app = Name("web".into());
    for _ in 0..200 {
        site.apply(Command::Jobs(jobs::Command::Enqueue {
            app: app.clone(),
            job: "work".into(),
            arguments: Vec::new(),
        }));
    }
    site.faults = 0.3;
    for round in 0..40 {
        site.round();
        let runs = &site.app("web").runs;
        assert!(
            runs.len() <= 5 && runs.iter().all(|(_, node)| node.0 >= 5),
            "{runs:?}"
        );
        site.lost.extend((round == 10).then_some(NodeId(6)));
    }
    site.settle();
    let queue = &jobs::queues(&site.store, &app).unwrap().jobs["work"];
    assert_eq!(
        (queue.succeeded_total, queue.waiting, queue.failed.len()),
        (200, 0, 0)
    );

    let enqueue = Command::Jobs(jobs::Command::Enqueue {
        app,
        job: "work".into(),
        arguments: Vec::new(),
    });
    for _ in 0..jobs::WAITING_MAX / 1000 {
        site.apply(Command::Batch(vec![enqueue.clone(); 1000]))
            .expect("the queue has room");
    }
    assert_eq!(site.apply(enqueue), None, "the queue is full");
}
