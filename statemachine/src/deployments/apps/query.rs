use super::types::*;
use crate::core::{Fault, Order, Page, Range, View};

/// The app of this name.
pub fn get(view: &dyn View, name: &Name) -> Result<Option<App>, Fault> {
    APPS.get(view, name)
}

/// The apps after `after`, at most `limit`.
pub fn list(view: &dyn View, after: Option<&Name>, limit: usize) -> Result<Page<(Name, App), Name>, Fault> {
    APPS.page(view, Range::all(), Order::Ascending, after, limit)
}

/// The environments and previews of an app, but those that are being deleted.
pub fn children(view: &dyn View, app: &Name) -> Result<Vec<(Name, App)>, Fault> {
    let (first, beyond) = (Name(format!("{app}-")), Name(format!("{app}.")));
    let mut found = APPS.list(view, &Range::all().at_least(&first).below(&beyond), usize::MAX)?;
    found.retain(|(_, row)| {
        !row.deleting
            && row
                .spec
                .delivery
                .parent
                .as_ref()
                .is_some_and(|parent| parent.app == *app)
    });
    Ok(found)
}

/// The app that a route is declared for.
pub fn route_owner(view: &dyn View, route: &Route) -> Result<Option<Name>, Fault> {
    ROUTES.get(view, &(route.host.clone(), route.path.clone()))
}

/// The declared routes of one host, each as its path and its app.
pub(super) fn paths_of(view: &dyn View, host: &str) -> Result<Vec<(String, Name)>, Fault> {
    let rows = ROUTES.list(view, &Range::within(&host.to_owned()), usize::MAX)?;
    Ok(rows.into_iter().map(|((_, path), app)| (path, app)).collect())
}

/// Every declared route and its app.
pub fn routes(view: &dyn View) -> Result<Vec<(Route, Name)>, Fault> {
    let rows = ROUTES.list(view, &Range::all(), usize::MAX)?;
    let routes = rows
        .into_iter()
        .map(|((host, path), app)| (Route { host, path }, app));
    Ok(routes.collect())
}
