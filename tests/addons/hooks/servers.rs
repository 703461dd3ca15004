//! The hooks with MySQL, TLS and third-party extensions.

use super::*;

const MYSQL: Service = Service {
    from_cache: true,
    ..MARIADB
};
const NEWER_POSTGRES: Service = Service {
    from_cache: true,
    ..POSTGRES
};

#[test]
#[ignore = "takes minutes: make nightly"]
fn mysql_conforms_as_an_external_server() {
    let mut site = Addon::new(&MYSQL, "site", None);
    let [address] = free_ports();
    let data = site.environment["DATA_DIR"].clone();
    let server = || {
        let mut command = Command::new("mysqld");
        command.env("PATH", &site.environment["PATH"]);
        command.args(["--no-defaults", "--user=root", "--datadir", &data]);
        command
    };
    succeeded(
        server()
            .arg("--initialize-insecure")
            .output()
            .expect("MySQL runs"),
    );
    let setup = site.directory.path().join("setup.sql");
    fs::write(
        &setup,
        "CREATE USER admin IDENTIFIED BY 'sesame';\nGRANT ALL ON *.* TO admin WITH GRANT OPTION;\n",
    )
    .expect("writable");
    let port = format!("--port={}", address.port());
    let options = [
        "--bind-address=127.0.0.1",
        &port,
        "--socket=",
        "--mysqlx=0",
        "--init-file",
    ];
    site.server = Some(Process::spawn(server().args(options).arg(setup)));
    eventually("the server listens", || TcpStream::connect(address).is_ok());

    let url = format!("mysql://admin:sesame@{address}?ssl-mode=REQUIRED");
    let addon = check_external(&MYSQL, &url, |_| words(&["-Ne", "SELECT v FROM myxshop.kept"]));
    succeeded(addon.query(
        "CREATE TABLE orders (net int, gross int AS (net * 2) STORED); INSERT INTO orders (net) VALUES (21)",
    ));
    succeeded(addon.restore(&addon.ok("dump", &[])));
    assert_eq!(text(&succeeded(addon.query("SELECT gross FROM orders"))), "42");
    // The server's certificate is self-signed.
    let verifying = url.replace("REQUIRED", "VERIFY_IDENTITY");
    assert!(
        !Addon::new(&MYSQL, "other", Some(&verifying))
            .run("ensure", &[])
            .status
            .success()
    );
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn mariadb_never_weakens_tls() {
    let server = Addon::managed(&MARIADB, "plain");
    for parameter in ["ssl-mode=REQUIRED", "useSSL=true", "sslaccept=strict"] {
        let url = format!(
            "mysql://onward-admin:{}@{}?{parameter}",
            server.admin_password("mariadb"),
            server.address()
        );
        let refused = Addon::new(&MARIADB, "shop", Some(&url)).run("ensure", &[]);
        assert!(
            !refused.status.success() && text(&refused.stderr).contains("TLS"),
            "{refused:?}"
        );
    }
}

#[test]
#[ignore = "takes minutes: make nightly"]
fn pgvector_and_postgis_survive_backups_and_dumps() {
    let mut addon = Addon::new(&NEWER_POSTGRES, "maps", None);
    addon
        .environment
        .insert("ADDON_EXTENSIONS", "postgis vector:extensions".to_owned());
    addon.serve();
    addon.ensure();
    addon.write("kept");
    succeeded(addon.query(
        "CREATE TABLE places AS SELECT ST_Point(3, 4) AS place, '[3,4]'::extensions.vector AS embedding; \
         INSERT INTO spatial_ref_sys (srid) VALUES (990001)",
    ));
    addon.check_backup();
    succeeded(addon.restore(&addon.ok("dump", &[])));
    let read = addon.query("SELECT ST_X(place), vector_norm(embedding) FROM places");
    assert_eq!(text(&succeeded(read)), "3|5");
}
