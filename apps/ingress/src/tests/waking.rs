//! Requests for an app that is scaled to zero.

use super::*;
use crate::load::{WAITING_MAX, WakeError};
use crate::routes::{Endpoint, Routes};
use onward_node::{BoxFuture, CallError};
use onward_statemachine::deployments::apps::{Auth, AuthMode, Scale};
use std::task::{Context, Waker};

fn asleep() -> AppRoutes {
    AppRoutes {
        replicas: Vec::new(),
        availability: Availability::Asleep,
        scale: Some(Scale {
            min: 0,
            max: 1,
            concurrency: 20,
            idle_s: 300,
        }),
        ..routes(1, 0)
    }
}

#[tokio::test]
async fn a_request_that_fails_sign_in_is_no_load() {
    let bed = Bed::new().await;
    let everything = Route {
        host: String::new(),
        path: "/".to_owned(),
    };
    let auth = Auth {
        mode: AuthMode::Hard,
        allow: Default::default(),
    };
    bed.swap(
        1,
        Some(AppRoutes {
            auth: [(everything, auth)].into(),
            ..asleep()
        }),
    );
    bed.ingress
        .trust(Some(sign_in::signer("key").issuer), &Default::default());
    assert_eq!(sign_in::send(&bed, "GET /", &[]).await.0, 401);
    assert_eq!(bed.ingress.shared.reach.meter.loads(), Default::default());

    let cookie = sign_in::cookies(&sign_in::signer("key").sign(&sign_in::ann()));
    let headers = [("cookie", cookie.as_str())];
    let request = sign_in::send(&bed, "GET /", &headers);
    let counted = async {
        while bed.ingress.shared.reach.meter.loads().is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! { _ = request => {}, () = counted => {} }
    assert_eq!(bed.ingress.shared.reach.meter.loads().len(), 1);
}

/// A cluster in which the app never starts.
#[derive(Default)]
struct NeverWakes(AtomicUsize);

impl Routes for NeverWakes {
    fn revision(&self) -> Revision {
        Revision(1)
    }

    fn changed(&self, _: Revision) -> BoxFuture<'_, ()> {
        Box::pin(std::future::pending())
    }

    fn routing(&self) -> Routing {
        let availability = if self.0.load(Ordering::Relaxed) == 0 {
            Availability::Asleep
        } else {
            Availability::Waking
        };
        let apps = [(
            Name("web".into()),
            Arc::new(AppRoutes {
                availability,
                ..asleep()
            }),
        )];
        Routing {
            revision: Revision(1),
            apps: Arc::new(apps.into()),
        }
    }

    fn replicas<'a>(&'a self, _: &'a Name) -> BoxFuture<'a, Vec<Active>> {
        Box::pin(async { Vec::new() })
    }

    fn local_instance(&self, _: &Name, _: releases::Number, _: Ordinal) -> Option<Endpoint> {
        None
    }

    fn servers(&self) -> Vec<onward_statemachine::NodeId> {
        Vec::new()
    }

    fn connects_through_nodes(&self) -> bool {
        true
    }

    fn wake(&self, _: Name, _: String) -> BoxFuture<'_, Result<(), CallError>> {
        self.0.fetch_add(1, Ordering::Relaxed);
        Box::pin(async { Ok(()) })
    }
}

#[tokio::test(start_paused = true)]
async fn the_queue_is_bounded_in_length_and_time_and_wakes_the_app_once() {
    let (routes, app) = (NeverWakes::default(), Name("web".into()));
    let gauge = crate::load::Meter::default().gauge(&app);
    let wait = || {
        Box::pin(tokio::task::unconstrained(gauge.until_awake(
            &routes,
            &app,
            "a request",
        )))
    };
    let mut waiting = Vec::from_iter((0..WAITING_MAX).map(|_| wait()));
    assert!(waiting.iter_mut().all(|request| {
        request
            .as_mut()
            .poll(&mut Context::from_waker(Waker::noop()))
            .is_pending()
    }));
    assert!(matches!(wait().await, Err(WakeError::QueueFull)));
    for request in waiting {
        assert!(matches!(request.await, Err(WakeError::TimedOut)));
    }
    assert_eq!(routes.0.load(Ordering::Relaxed), 1);
}
