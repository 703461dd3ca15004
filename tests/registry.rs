//! Docker and Podman pull the images that Onward has built.

use crate::support::command::{said, words};
use crate::support::engine::Engine;
use crate::support::http_builder;
use crate::support::machine::refused;
use crate::support::secure::Secure;

#[test]
fn container_runtimes_pull_an_image_with_a_token_for_its_app() {
    let builder = Engine::start();
    let mut site = Secure::start(1);
    site.restart_with(|config| {
        config.replace(
            "[apps]\n",
            &format!("[apps]\ndocker_host = {:?}\n", builder.host()),
        )
    });
    let ok = |line: &str| site.ok(&words(line), "").trim().to_owned();
    let source = tempfile::tempdir().expect("a temporary directory");
    Engine::write_source(source.path(), "built by Onward");
    ok("app set shop --archive shop.tar.gz --dockerfile Dockerfile");
    ok(&format!("deploy shop --from {}", source.path().display()));
    let image = ok("release image shop");
    assert_eq!(ok("release image shop 1"), image);

    let [reader, outsider] = ["shop", "blog"].map(|app| {
        site.ok(&["role", "set", app, "--allow", &format!("read app/{app}")], "");
        ok(&format!("token create {app} --role {app}"))
    });
    for engine in [Engine::start(), Engine::start_podman()] {
        for password in ["wrong", &outsider] {
            assert!(!engine.pull(&image, password).status.success());
        }
        let (repository, _) = image.split_once('@').expect("a digest");
        refused(
            &engine.pull(&format!("{repository}:latest"), &reader),
            "named by digest",
        );
        said(&engine.pull(&image, &reader));
        let page = engine.docker(&[
            "run",
            "--rm",
            "--network=none",
            &image,
            "busybox",
            "cat",
            "/www/index.html",
        ]);
        assert_eq!(page, "built by Onward");
    }

    let client = http_builder()
        .danger_accept_invalid_certs(true)
        .build()
        .expect("a client");
    let (_, digest) = image.split_once('@').expect("a digest");
    let status = |app: &str, token: &str| {
        let request = client.get(format!(
            "{}/v2/{app}/manifests/{digest}",
            site.text("/nodes/0/http")
        ));
        request.bearer_auth(token).send().expect("a response").status()
    };
    assert_eq!(status("shop", &reader), 200);
    assert_eq!(
        status("blog", &outsider),
        404,
        "a digest is valid only with its own app"
    );
}
