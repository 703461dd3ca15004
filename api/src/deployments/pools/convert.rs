//! Conversions of node pools.

use crate::convert::ConvertFrom;
use crate::wire::latest::apps::Event;
use crate::wire::pools::{Price, Spec};
use onward_statemachine::deployments::agents::Roles;
use onward_statemachine::deployments::pools::{self, Cause, Change};

impl ConvertFrom<Spec> for pools::Spec {
    fn convert_from(spec: Spec) -> Self {
        pools::Spec {
            name: spec.name,
            provider: spec.provider,
            template: spec.template,
            credentials_secret: spec.credentials_secret,
            min: spec.min,
            max: spec.max,
            autoscale: spec.autoscale,
            currency: spec.currency,
            labels: spec.labels,
            setup: spec.setup,
            servers: spec.servers,
            join_timeout_s: spec.join_timeout_s,
            idle_timeout_s: spec.idle_timeout_s,
            hourly_price_micros: spec.hourly_price.0,
            roles: Roles {
                ingress: spec.ingress,
                builder: spec.builder,
            },
        }
    }
}

impl ConvertFrom<pools::Spec> for Spec {
    fn convert_from(spec: pools::Spec) -> Self {
        Spec {
            name: spec.name,
            provider: spec.provider,
            template: spec.template,
            credentials_secret: spec.credentials_secret,
            min: spec.min,
            max: spec.max,
            autoscale: spec.autoscale,
            currency: spec.currency,
            labels: spec.labels,
            setup: spec.setup,
            servers: spec.servers,
            join_timeout_s: spec.join_timeout_s,
            idle_timeout_s: spec.idle_timeout_s,
            hourly_price: Price(spec.hourly_price_micros),
            ingress: spec.roles.ingress,
            builder: spec.roles.builder,
        }
    }
}

pub(super) fn reason(cause: Cause) -> String {
    let text = match cause {
        Cause::Surplus => "it is no longer needed",
        Cause::Unconfirmed => "the provider did not confirm the request",
        Cause::NeverJoined => "it did not join in time",
        Cause::Lost => "its agent was lost for too long",
        Cause::Vanished => "the provider no longer lists it",
        Cause::Removed => "its agent was removed",
        Cause::Stray => "it has the pool's tag, but matches no request",
    };
    text.to_owned()
}

fn describe(change: Change) -> (&'static str, Option<String>) {
    match change {
        Change::Requested { .. } => ("requested", None),
        Change::Created { id } => ("created", Some(id)),
        Change::Discovered { .. } => ("terminating", Some(reason(Cause::Stray))),
        Change::Joined { node, .. } => ("joined", Some(format!("node {node}"))),
        Change::Draining => ("draining", None),
        Change::Resumed => ("resumed", None),
        Change::Terminating { cause } => ("terminating", Some(reason(cause))),
        Change::Forgotten => ("removed", None),
    }
}

impl ConvertFrom<pools::Event> for Event {
    fn convert_from(event: pools::Event) -> Self {
        let pool = event.name().clone();
        let mut machine = None;
        let (step, detail) = match event {
            pools::Event::Set { spec } => (
                "set",
                Some(format!(
                    "{}, {} to {} machines",
                    spec.provider, spec.min, spec.max
                )),
            ),
            pools::Event::Resized {
                size, reason: None, ..
            } => ("resized", Some(format!("size {size}"))),
            pools::Event::Resized {
                size,
                reason: Some(reason),
                ..
            } => ("resized", Some(format!("size {size} ({reason})"))),
            pools::Event::DeletionStarted { .. } => ("deleting", None),
            pools::Event::Deleted { .. } => ("deleted", None),
            pools::Event::Paused { .. } => ("paused", None),
            pools::Event::Reported { error: None, .. } => ("checked", None),
            pools::Event::Reported { error, .. } => ("failed", error),
            pools::Event::Machine {
                machine: name,
                change,
                ..
            } => {
                machine = Some(name);
                describe(change)
            }
        };
        Event::NodePool {
            pool,
            step: step.to_owned(),
            machine,
            detail,
        }
    }
}
