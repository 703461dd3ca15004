//! What a push tells about the files that an app has written, and about the cause of a failure.

use super::Clone;
use crate::support::Cluster;

#[test]
fn a_push_names_lost_files_updates_an_untouched_volume_and_explains_a_failure() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    let run = |script: &str| cluster.ok(&["exec", "shop", "--", "sh", "-c", script]);
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec: {volumes: {plugins: plugins}}\n",
    );
    clone.write("plugins/login", "broken");
    clone.commit("two");
    clone.git(&push);

    run("mkdir storage cache && echo mine >storage/drawing && echo old >cache/page && echo rows >shop.db");
    clone.write("plugins/login", "fixed");
    clone.commit("three");
    let output = clone.git(&push);
    assert!(
        output.contains("the previous replica wrote to storage/, and"),
        "{output}"
    );
    assert!(output.contains("start without the database shop.db"), "{output}");
    assert_eq!(run("cat plugins/login"), "fixed");
    cluster.ok(&printed_command(&output));
    assert_eq!(run("cat storage/drawing shop.db"), "mine\nrows\n");
    run("echo mine >notes");
    let restarted = cluster.cli(&["app", "restart", "shop"]);
    let output = String::from_utf8_lossy(&restarted.stderr);
    assert!(output.contains("wrote to notes"), "{output}");

    cluster.ok(&["env", "set", "shop", "NOTES=$DATA_DIR/notes", "--no-deploy"]);
    clone.write("Procfile", "web: mkdir $NOTES && exec python3 app.py\n");
    clone.commit("expanded");
    clone.git(&push);
    assert_eq!(run("ls -d $DATA_DIR/notes"), run("echo $NOTES"));

    clone.write(
        "Procfile",
        "web: echo 'error: SECRET_KEY is not set'; seq 40; exit 127\n",
    );
    clone.commit("four");
    let (is_accepted, output) = clone.try_git(&push);
    for expected in [
        "error: SECRET_KEY is not set",
        "onward env set shop SECRET_KEY=",
        "onward logs shop --instance ",
    ] {
        assert!(!is_accepted && output.contains(expected), "{output}");
    }
}

/// The arguments of the first `onward app set` in a push's output.
fn printed_command(output: &str) -> Vec<&str> {
    let (_, rest) = output.split_once("`onward app set ").expect(output);
    let words = rest.split('`').next().unwrap().split(' ');
    let words = words.map(|word| word.trim_matches('\''));
    ["app", "set"].into_iter().chain(words).collect()
}

#[test]
fn the_volumes_that_a_first_push_suggests_keep_a_database_a_replaced_file_and_the_home_directory() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    let server = "import os, sqlite3, http.server as http
database = sqlite3.connect('shop.db', isolation_level=None)
database.executescript('pragma journal_mode=wal; create table if not exists starts(n); insert into starts values (1)')
count = database.execute('select count(*) from starts').fetchone()[0]
os.makedirs(os.path.expanduser('~/.shop'), exist_ok=True)
with open(os.path.expanduser('~/.shop/starts'), 'a') as file: file.write(str(count))
earlier = open('state.json').read() if os.path.exists('state.json') else ''
with open('state.tmp', 'w') as file: file.write(earlier + str(count))
os.rename('state.tmp', 'state.json')
with open('local.py', 'a') as file: file.write(str(count))
assert not os.path.islink('local.py')
http.HTTPServer((os.environ['HOST'], int(os.environ['PORT'])), http.SimpleHTTPRequestHandler).serve_forever()
";
    clone.write("server", server);
    clone.write("Procfile", "web: exec python3 server\n");
    clone.commit("two");
    let output = clone.git(&push);
    let command = printed_command(&output);
    assert_eq!(
        command.join(" "),
        "app set shop --volume local-py=file:local.py --volume shop-db=file:shop.db --volume state-json=file:state.json --volume shop=~/.shop"
    );
    let starts = || {
        cluster.ok(&[
            "exec",
            "shop",
            "--",
            "sh",
            "-c",
            "cat state.json ~/.shop/starts local.py",
        ])
    };
    cluster.ok(&command);
    assert_eq!(starts(), "121212");

    cluster.ok(&["app", "backup", "shop"]);
    clone.write("change", "");
    clone.commit("three");
    let output = clone.git(&push);
    assert!(!output.contains("--volume"), "{output}");
    assert_eq!(starts(), "123123123");
    cluster.ok(&["app", "restore", "shop", "--yes"]);
    assert_eq!(starts(), "123123123", "the backup lacks the second start");
}

#[test]
fn an_app_that_ignores_its_port_runs_once_that_is_declared_and_never_on_the_port_of_another_server() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    let port = onward_ports::Reservation::loopback().unwrap().port();
    clone.write(
        "onward.yaml",
        "kind: app\nname: shop\nspec: {drain_ms: 0, health: {deadline_ms: 3000}}\n",
    );
    clone.write(
        "Procfile",
        &format!("web: exec python3 -m http.server -b 127.0.0.1 {port}\n"),
    );
    clone.commit("two");
    let (is_accepted, output) = clone.try_git(&push);
    assert!(!is_accepted, "{output}");
    cluster.ok(&printed_command(&output));
    clone.git(&push);
    cluster.ok(&["app", "restart", "shop"]);
    std::net::TcpStream::connect(("127.0.0.1", port)).unwrap();
    let refusal = |arguments: &[&str]| {
        let output = cluster.cli(arguments);
        assert!(!output.status.success());
        String::from_utf8(output.stderr).unwrap()
    };

    let other = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let taken = other.local_addr().unwrap().port().to_string();
    let output = refusal(&["app", "set", "shop", "--port", &taken]);
    assert!(output.contains("is in use on this node"), "{output}");
    let output = refusal(&[
        "app",
        "set",
        "shop",
        "--port",
        &port.to_string(),
        "--replicas",
        "2",
    ]);
    assert!(output.contains("single"), "{output}");
}

#[test]
fn a_push_points_at_a_guessed_start_command_that_is_wrong() {
    let (cluster, clone) = (Cluster::start(1), Clone::new());
    let push = format!("push {}/git/shop main", cluster.nodes[0].http);
    clone.git("rm Procfile");
    clone.write("main.py", "print('usage: main.py serve')\n");
    clone.commit("two");
    clone.refused(&push, "the detected start command may be wrong");
    let server = "import os, http.server as http
class Handler(http.BaseHTTPRequestHandler):
    def do_HEAD(self): self.send_error(404)
http.HTTPServer((os.environ['HOST'], int(os.environ['PORT'])), Handler).serve_forever()
";
    clone.write("main.py", server);
    clone.commit("three");
    let output = clone.git(&push);
    assert!(output.contains("the detected start command is wrong"), "{output}");
}
