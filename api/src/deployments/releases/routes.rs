//! `/v1/apps/{app}/releases`.

use super::wire::Release;
use crate::deployments::{list_of, one_of};
use crate::endpoint::endpoints;
use crate::server::answer::Answer;
use crate::server::app::App;
use crate::server::cursor::List as Cursors;
use crate::server::params::{List, Read};
use crate::server::request::{Params, Path};
use onward_statemachine::deployments::apps::Name;
use onward_statemachine::deployments::releases;

const RELEASES: Cursors = Cursors("releases");

endpoints! {
    tag "deployments";

    /// Lists releases, newest first
    RELEASE_LIST = GET "/v1/apps/{app}/releases" => releases_of,
        Named(Read, App), query<List>, list<Release>;

    /// Reads a release
    RELEASE_GET = GET "/v1/apps/{app}/releases/{number}" => release,
        Named(Read, App), query<Read>, answer<Release>;
}

async fn releases_of(app: App, Path(name): Path<String>, Params(which): Params<List>) -> Answer {
    let name = Name(name);
    list_of(&app, RELEASES, &name, which, |view, before, limit| {
        let listing = releases::list(view, &name, before.map(releases::Number), limit)?;
        let rows = listing
            .items
            .into_iter()
            .map(|(number, row)| Release::new(&name, number, row));
        Ok((rows.collect(), listing.next.map(|number| number.0)))
    })
    .await
}

async fn release(app: App, Path(of): Path<(String, String)>, Params(read): Params<Read>) -> Answer {
    one_of(&app, "release", of, read.fresh, |view, name, number| {
        let number = releases::Number(number);
        Ok(releases::get(view, name, number)?.map(|row| Release::new(name, number, row)))
    })
    .await
}
