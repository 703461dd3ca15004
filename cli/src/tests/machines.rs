//! Machines: selected, deleted, booted.

use super::server::{Answer, Server};
use super::{Setting, against};
use serde_json::json;

#[test]
fn selectors_and_fields_are_joined() {
    let (ran, seen) = against(
        200,
        json!({"items": [], "next": null, "revision": 1}),
        &[
            "machine",
            "list",
            "-l",
            "role=worker",
            "-l",
            "!gpu",
            "--field",
            "rack=3",
        ],
    );
    assert_eq!(
        ran.output,
        "SERIAL   RACK   INDEX   ROLE   STATE   ADDRESS   SINCE\n"
    );
    let target = &seen[0].target;
    assert!(
        target.contains("selector=role%3Dworker%2C%21gpu") && target.contains("fields=rack%3D3"),
        "{target}"
    );
}

#[test]
fn what_cannot_be_taken_back_is_confirmed() {
    let server = Server::start(|_| Some(Answer::json(200, &json!({"revision": 3}))));
    let setting = |input, interactive| Setting {
        server: server.url(),
        input,
        interactive,
        ..Setting::default()
    };
    let unasked = setting("", false).run(&["machine", "delete", "S1"]);
    assert_eq!(unasked.code, 2);
    assert!(unasked.error.contains("--yes"), "{unasked:?}");
    let no = setting("n\n", true).run(&["machine", "delete", "S1"]);
    assert_eq!(
        (no.code, no.error.contains("delete S1? [y/N]")),
        (1, true),
        "{no:?}"
    );
    assert!(server.seen().is_empty(), "nothing was sent");
    assert_eq!(setting("y\n", true).run(&["machine", "delete", "S1"]).code, 0);
    assert_eq!(
        setting("", false)
            .run(&["machine", "delete", "S1", "S2", "--yes"])
            .code,
        0
    );
    assert_eq!(server.seen().len(), 3);
}

#[test]
fn a_boot_template_that_would_fail_is_set_with_a_warning() {
    let server = Server::start(|request| {
        if request.method == "GET" {
            let problem = json!({"type": "", "title": "", "status": 404, "code": "boot_template_not_found", "detail": ""});
            return Some(Answer::json(404, &problem));
        }
        let warning = "boot template `a`, line 2, for machine `S1`: undefined value";
        Some(Answer::json(
            200,
            &match request.target.as_str() {
                "/v1/plan" => {
                    json!({"steps": [], "create": 1, "update": 0, "unchanged": 0, "warnings": [warning], "revision": 3})
                }
                _ => json!({"revision": 4}),
            },
        ))
    });
    let setting = Setting {
        server: server.url(),
        input: "#!ipxe\necho {{ labels.x }}\n",
        ..Setting::default()
    };
    let ran = setting.run(&["boot", "template", "set", "a", "--makes", "ipxe", "-f", "-"]);
    assert_eq!(
        (ran.code, ran.error.as_str()),
        (
            0,
            "warning: boot template `a`, line 2, for machine `S1`: undefined value\nboot template a set at revision 4\n"
        )
    );
}

#[test]
fn a_boot_document_is_printed_as_it_is_and_its_absence_is_not_found() {
    let server = Server::start(|request| {
        let known = request.target == "/boot/v1/ipxe/S1?consistency=linearizable";
        Some(Answer {
            status: if known { 200 } else { 404 },
            content_type: "text/plain",
            revision: Some(5),
            body: if known {
                "#!ipxe\nboot\n"
            } else {
                "no machine is registered under serial `S2`\n"
            }
            .to_owned(),
        })
    });
    let setting = Setting::of(&server);
    assert_eq!(
        setting.run(&["boot", "template", "render", "S1", "ipxe"]).output,
        "#!ipxe\nboot\n"
    );
    let ran = setting.run(&["boot", "template", "render", "S2", "user-data"]);
    assert_eq!(
        (ran.code, ran.error.as_str()),
        (1, "error: no machine is registered under serial `S2`\n")
    );
    setting.run(&[
        "boot",
        "template",
        "render",
        "S2",
        "user-data",
        "--at",
        "4",
        "--consistency",
        "local",
    ]);
    assert_eq!(
        server.seen()[2].target,
        "/boot/v1/cloud-init/S2/user-data?consistency=local&at=4"
    );
}
