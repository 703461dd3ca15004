//! What the members of other teams, and developers, can learn about a team's objects.

use super::routes::{documented, example};
use super::{OWNED, site_with_teams, stranger};
use crate::support::command::words;
use serde_json::Value;

/// Requests that search or look back. `{}` stands for the name of the team's objects.
const QUERIES: [&str; 14] = [
    "/v1/cluster?tasks=all",
    "/v1/search?q=zeb",
    "/v1/journal?limit=500",
    "/v1/journal?newest=true",
    "/v1/timeline",
    "/v1/diff?from=1",
    "/v1/export",
    "/v1/files?prefix=z",
    "/v1/folders/files?prefix=z",
    "/v1/addons?app={}",
    "/v1/app-figures?app={}",
    "/v1/why?object=app/{}",
    "/v1/why?object=secret/{}",
    "/v1/why?object=file/{}",
];

#[test]
fn no_response_names_the_objects_of_another_team() {
    let (site, outsider) = site_with_teams();
    // The site has no single sign-on, so this raises an alarm.
    site.ok(&["app", "set", OWNED, "--auth", "hard"], "");
    let developer = site.ok(&words("token create devs  --role developer"), "");
    let operator = site.ok(&words("token create ops --role operator"), "");
    let (client, https) = (stranger(&site), site.text("/nodes/0/http"));
    let document = client.get(format!("{https}/v1/openapi.json")).send();
    let document: Value = document.and_then(|answer| answer.json()).expect("a document");
    let streams = ["/v1/events", "/v1/kv/watch", "/v1/cluster/backup"];
    let routes = documented(&document).into_iter();
    let routes = routes.filter(|(path, method)| method == "GET" && !streams.contains(&path.as_str()));
    let paths = routes.map(|(path, _)| example(&path, OWNED));
    let mut shown_to_operator = 0;
    for path in paths.chain(QUERIES.map(|query| query.replace("{}", OWNED))) {
        let is_shown_to = |token: &str| {
            let answer = client
                .get(format!("{https}{path}"))
                .bearer_auth(token.trim())
                .send();
            let answer = answer.expect("an answer");
            answer.status().is_success() && answer.text().expect("a body").contains(OWNED)
        };
        assert!(!is_shown_to(&outsider), "{path}");
        // The site's own routes repeat any name that they are asked for.
        let is_about_site = path.starts_with("/v1/services/");
        assert!(is_about_site || !is_shown_to(&developer), "{path}");
        shown_to_operator += usize::from(!path.contains("/exec") && is_shown_to(&operator));
    }
    assert!(
        shown_to_operator >= 20,
        "only {shown_to_operator} responses name the objects"
    );
}
