//! Each built-in hook, and the example in the manual.

use super::*;

#[test]
fn postgres_conforms() {
    let server = check_managed(&POSTGRES);
    let url = create_site_admin(&server);
    let addon = check_external(&POSTGRES, &url, |_| {
        words(&["-d", "myxshop", "-XAtc", "SELECT v FROM kept"])
    });
    assert!(addon.variables["DATABASE_URL"].ends_with("/my_shop?sslmode=require"));

    // Statements about other roles are skipped, but not rows that look like them.
    let plain = "CREATE TABLE public.notes (v text);\nALTER TABLE public.notes OWNER TO someone;\n\
                 COPY public.notes (v) FROM stdin;\nGRANT a wish;\n\\.\nGRANT ALL ON public.notes TO someone;\n";
    let end = "-- PostgreSQL database dump complete\n";
    assert!(
        !addon
            .restore(format!("{plain}COMMIT;\nSELECT 1 / 0;\n{end}").as_bytes())
            .status
            .success()
    );
    assert!(addon.has("kept"));
    succeeded(addon.restore(format!("{plain}{end}").as_bytes()));
    assert_eq!(
        text(&succeeded(addon.query("SELECT v FROM notes"))),
        "GRANT a wish;"
    );

    // Only an authenticated session delays PostgreSQL's default shutdown.
    let _session = Process::spawn(addon.command("shell").args(["-Xc", "SELECT pg_sleep(600)"]));
    eventually("the session is open", || {
        text(
            &addon
                .query("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'")
                .stdout,
        ) == "1"
    });
    check_stops_with_a_client(server);
}

#[test]
fn redis_conforms() {
    let addon = check_managed(&REDIS);
    for forbidden in ["CONFIG SET maxmemory 1", "MODULE LIST", "DEBUG SLEEP 0"] {
        assert!(
            text(&addon.query(forbidden).stdout).starts_with("NOPERM"),
            "{forbidden}"
        );
    }
    check_restore(&addon, &Addon::managed(&REDIS, "copy"));
    check_stops_with_a_client(addon);
}

#[test]
fn redis_refuses_a_shared_server_that_cannot_isolate_apps() {
    let (_site, url) = site_redis(&REDIS);
    let addon = Addon::new(&REDIS, "shop", Some(&url));
    let refused = addon.run("ensure", &[]);
    assert!(!refused.status.success());
    assert!(text(&refused.stderr).contains("use Valkey 9.1 or later"));
    addon.ok("remove", &[]);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn valkey_conforms() {
    let managed = check_managed(&VALKEY);
    let (_site, url) = site_redis(&VALKEY);
    let external = check_external(&VALKEY, &url, |other| {
        let script = "redis.call('SELECT', ARGV[1]) return redis.call('GET', 'kept')";
        words(&["EVAL", script, "0", &other.variables["REDIS_DB"]])
    });
    // The two modes have different dump formats.
    check_restore(&managed, &external);
    check_restore(&external, &managed);
    check_stops_with_a_client(managed);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mariadb_conforms() {
    let server = check_managed(&MARIADB);
    let url = format!(
        "mysql://onward-admin:{}@{}",
        server.admin_password("mariadb"),
        server.address()
    );
    check_external(&MARIADB, &url, |_| words(&["-Ne", "SELECT v FROM myxshop.kept"]));
    check_stops_with_a_client(server);
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mongodb_conforms() {
    let server = check_managed(&MONGODB);
    let transaction = "const session = db.getMongo().startSession(); \
                       session.withTransaction(() => session.getDatabase(db.getName()).kept.insertOne({}))";
    succeeded(server.query(transaction));
    let url = format!(
        "mongodb://__system:{}@{}/?authSource=local&directConnection=true",
        server.admin_password("mongodb"),
        server.address()
    );
    check_external(&MONGODB, &url, |_| {
        words(&["--eval", "print(db.getSiblingDB('myxshop').kept.findOne().v)"])
    });
    check_stops_with_a_client(server);
}

#[test]
fn mail_prints_the_relay() {
    const RELAY: Service = Service {
        from_cache: false,
        ..MAIL
    };
    let addon = Addon::external(&RELAY, "shop", "smtps://me%40site:p%2Fw@relay.test");
    let expected = [
        ("SMTP_URL", "smtps://me%40site:p%2Fw@relay.test:465"),
        ("SMTP_HOST", "relay.test"),
        ("SMTP_PORT", "465"),
        ("SMTP_USER", "me@site"),
        ("SMTP_PASSWORD", "p/w"),
    ];
    for (name, value) in expected {
        assert_eq!(addon.variables[name], value);
    }
    assert_eq!(addon.run("dump", &[]).status.code(), Some(64));
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mailpit_captures_mail_from_the_app_only() {
    let addon = Addon::managed(&MAIL, "aaa");
    let mut connection = BufReader::new(TcpStream::connect(addon.address()).unwrap());
    // The base64 of the user `aaa`, and of its password, which is "61" 24 times.
    let password = "NjE2MTYx".repeat(8);
    let dialogue = [
        ("", "220"),
        ("HELO test", "250"),
        ("MAIL FROM:<shop@a.test>", "530"),
        ("AUTH LOGIN YWFh", "334"),
        (password.as_str(), "235"),
        ("MAIL FROM:<shop@a.test>", "250"),
        ("RCPT TO:<you@b.test>", "250"),
        ("DATA", "354"),
        ("Subject: Your order\r\n\r\nShipped.\r\n.", "250"),
    ];
    for (request, code) in dialogue {
        if !request.is_empty() {
            write!(connection.get_mut(), "{request}\r\n").unwrap();
        }
        let mut response = String::new();
        connection.read_line(&mut response).unwrap();
        assert!(response.starts_with(code), "{request}: {response}");
    }
    assert!(text(&addon.ok("shell", &[])).contains("Your order"));
    check_stops_with_a_client(addon);
}

#[test]
fn the_example_hook_copies_and_removes_a_directory() {
    let share = tempfile::tempdir().unwrap();
    let url = format!("file://{}", share.path().display());
    let source = Addon::external(&EXAMPLE, "source", &url);
    let target = Addon::external(&EXAMPLE, "target", &url);
    let file = |addon: &Addon, name: &str| PathBuf::from(&addon.variables["SHARED_DIR"]).join(name);
    fs::write(file(&source, "kept"), VALUE).unwrap();
    fs::write(file(&target, "replaced"), VALUE).unwrap();

    let dump = source.ok("dump", &[]);
    for invalid in [&b""[..], &dump[..dump.len() / 2]] {
        assert!(!target.restore(invalid).status.success());
    }
    assert!(file(&target, "replaced").exists());
    succeeded(target.restore(&dump));
    assert!(!file(&target, "replaced").exists());

    source.ok("remove", &[]);
    source.ok("remove", &[]);
    assert!(!file(&source, "kept").exists());
    assert_eq!(fs::read_to_string(file(&target, "kept")).unwrap(), VALUE);
}
