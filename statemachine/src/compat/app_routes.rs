//! The form in which agents receive an app's routes. Later fields travel in a variant of the availability, so that routes without
//! them have the bytes that agents of 0.3.0 expect.

use crate::core::NodeId;
use crate::deployments::apps::{Auth, IngressRules, Route, RouteOptions, Scale};
use crate::deployments::instances::{self, Active, Exposure};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

#[derive(Serialize, Deserialize)]
pub(crate) struct AppRoutes {
    replicas: Vec<Active>,
    is_partial: bool,
    direct: BTreeSet<NodeId>,
    availability: Availability,
    has_address: bool,
    declared: BTreeSet<Route>,
    released: BTreeSet<Route>,
    options: BTreeMap<Route, RouteOptions>,
    auth: BTreeMap<Route, Auth>,
    exposure: Exposure,
    scale: Option<Scale>,
    is_single: bool,
    health_path: Option<String>,
}

#[derive(Serialize, Deserialize)]
enum Availability {
    Unavailable,
    Serving,
    Replaced,
    Asleep,
    Waking,
    With(instances::Availability, IngressRules),
}

impl From<instances::AppRoutes> for AppRoutes {
    fn from(routes: instances::AppRoutes) -> Self {
        AppRoutes {
            availability: match routes.availability {
                any if !routes.ingress.is_empty() => Availability::With(any, routes.ingress),
                instances::Availability::Unavailable => Availability::Unavailable,
                instances::Availability::Serving => Availability::Serving,
                instances::Availability::Replaced => Availability::Replaced,
                instances::Availability::Asleep => Availability::Asleep,
                instances::Availability::Waking => Availability::Waking,
            },
            replicas: routes.replicas,
            is_partial: routes.is_partial,
            direct: routes.direct,
            has_address: routes.has_address,
            declared: routes.declared,
            released: routes.released,
            options: routes.options,
            auth: routes.auth,
            exposure: routes.exposure,
            scale: routes.scale,
            is_single: routes.is_single,
            health_path: routes.health_path,
        }
    }
}

impl From<AppRoutes> for instances::AppRoutes {
    fn from(routes: AppRoutes) -> Self {
        let mut ingress = IngressRules::new();
        let availability = match routes.availability {
            Availability::Unavailable => instances::Availability::Unavailable,
            Availability::Serving => instances::Availability::Serving,
            Availability::Replaced => instances::Availability::Replaced,
            Availability::Asleep => instances::Availability::Asleep,
            Availability::Waking => instances::Availability::Waking,
            Availability::With(availability, rules) => {
                ingress = rules;
                availability
            }
        };
        instances::AppRoutes {
            availability,
            exposure: Exposure {
                allow_from: crate::deployments::apps::port_clients(&ingress),
                ..routes.exposure
            },
            ingress,
            replicas: routes.replicas,
            is_partial: routes.is_partial,
            direct: routes.direct,
            has_address: routes.has_address,
            declared: routes.declared,
            released: routes.released,
            options: routes.options,
            auth: routes.auth,
            scale: routes.scale,
            is_single: routes.is_single,
            health_path: routes.health_path,
        }
    }
}
