use super::types::*;
use crate::core::{Fault, Millis, Order, Page, Range, View};
use std::ops::ControlFlow;

/// The instance `id`.
pub fn get(view: &dyn View, id: &Id) -> Result<Option<Instance>, Fault> {
    INSTANCES.get(view, &id.key())
}

/// The summary of the service `name`; `None` where it has no instance.
pub fn service(view: &dyn View, name: &str) -> Result<Option<Service>, Fault> {
    SERVICES.get(view, &name.to_owned())
}

/// The services after `after`, at most `limit`.
pub fn services(
    view: &dyn View,
    after: Option<&str>,
    limit: usize,
) -> Result<Page<(String, Service), String>, Fault> {
    let after = after.map(str::to_owned);
    SERVICES.page(view, Range::all(), Order::Ascending, after.as_ref(), limit)
}

/// A filter on the instances of a service.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Filter {
    /// Only those that clients are sent to.
    pub serving: bool,
    /// Only those that carry all of these tags.
    pub tags: Vec<String>,
}

impl Filter {
    /// Whether `instance` passes the filter.
    pub fn matches(&self, instance: &Instance) -> bool {
        (!self.serving || instance.serves()) && self.tags.iter().all(|tag| instance.spec.tags.contains(tag))
    }
}

/// The instances of `service` after the instance `after` that pass `filter`, at most `limit`. Looks at no more than
/// [`SERVICE_INSTANCES_MAX`] rows.
pub fn instances(
    view: &dyn View,
    service: &str,
    filter: &Filter,
    after: Option<&str>,
    limit: usize,
) -> Result<Page<(Id, Instance), Id>, Fault> {
    let service = service.to_owned();
    let mut range = Range::within(&service);
    if let Some(after) = after {
        range = range.after(&(service, after.to_owned()));
    }
    let mut page = Page {
        items: Vec::new(),
        next: None,
    };
    INSTANCES.scan(view, &range, Order::Ascending, |key, instance| {
        if !filter.matches(&instance) {
            return Ok(ControlFlow::Continue(()));
        }
        if page.items.len() == limit {
            page.next = page.items.last().map(|(id, _): &(Id, Instance)| id.clone());
            return Ok(ControlFlow::Break(()));
        }
        page.items.push((Id::from(key), instance));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(page)
}

/// The instances of all services after `after`, at most `limit`.
pub fn all(view: &dyn View, after: Option<&Id>, limit: usize) -> Result<Page<(Id, Instance), Id>, Fault> {
    let after = after.map(Id::key);
    let page = INSTANCES.page(view, Range::all(), Order::Ascending, after.as_ref(), limit)?;
    Ok(page.map(|(key, instance)| (Id::from(key), instance), Id::from))
}

/// The deadlines up to and including `until`, after `after`, earliest first, at most `limit`.
pub fn due(view: &dyn View, until: Millis, after: Option<&Due>, limit: usize) -> Result<Vec<Due>, Fault> {
    let mut range = Range::all();
    if until.0 < u64::MAX {
        range = range.below(&(until.0 + 1));
    }
    if let Some(Due { deadline, id }) = after {
        range = range.after(&(deadline.0, id.service.clone(), id.instance.clone()));
    }
    let rows = DEADLINES.list(view, &range, limit)?;
    let due = |((deadline, service, instance), ())| Due {
        deadline: Millis(deadline),
        id: Id { service, instance },
    };
    Ok(rows.into_iter().map(due).collect())
}
