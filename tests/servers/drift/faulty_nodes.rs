//! Nodes that hang, close the connection, send garbage or cannot respond. Each is reported as an error for that node,
//! without affecting the others.

use std::assert_matches;
use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::time::Duration;

use cachewright_live::{ConnectOptions, Credentials, Error, ServerState, Timeouts};
use cachewright_servers::secret::Secret;
use cachewright_test_servers::port::Port;
use cachewright_test_servers::servers::{Engine, Servers};
use cachewright_test_servers::wait;

use super::fixture::{DriftOptions, differences, render, version_and_build};

/// Short, for servers that never respond.
const SHORT_TIMEOUTS: Timeouts = Timeouts { reply: Duration::from_millis(500), ..LONG_TIMEOUTS };

/// Long, for servers that respond, even on slow machines.
const LONG_TIMEOUTS: Timeouts =
    Timeouts { connect: Duration::from_secs(20), reply: Duration::from_secs(20), retries: 1 };

fn connect_options_for_port(port: u16) -> ConnectOptions {
    ConnectOptions::new(&format!("127.0.0.1:{port}").parse().unwrap())
}

fn connect_options_with_password(port: u16, password: &str) -> ConnectOptions {
    let login = Some(Credentials { user: None, password: Secret(password.into()) });
    ConnectOptions { login, ..connect_options_for_port(port) }
}

fn observe(server: &ConnectOptions, timeouts: Timeouts) -> Result<ServerState, Error> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let expected_version = None;
    let in_cluster = false;
    runtime.block_on(cachewright_live::observe_server(server, expected_version, in_cluster, timeouts))
}

/// The error that reading the server at this port ends with. Panics if it succeeds.
fn observe_error(port: u16) -> Error {
    error_with_timeouts(port, LONG_TIMEOUTS)
}

fn error_with_timeouts(port: u16, timeouts: Timeouts) -> Error {
    observe(&connect_options_for_port(port), timeouts).map(|state| state.identity).unwrap_err()
}

/// Starts a fake server that passes each connection to `handler`. Returns its port.
fn fake_server(handler: impl Fn(TcpStream) + Send + 'static) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        while let Ok((stream, _)) = listener.accept() {
            handler(stream);
        }
    });
    port
}

/// Starts a fake server that keeps its connections open and never responds. Returns its port.
fn silent_server() -> u16 {
    let held = std::sync::Mutex::new(Vec::new());
    fake_server(move |stream| held.lock().unwrap().push(stream))
}

fn read_request(stream: &mut TcpStream) {
    let mut buffer = [0; 4096];
    let _ = stream.read(&mut buffer);
}

/// Waits until the client closes the connection. Closing first could reset the connection before the client has
/// read the response.
fn wait_for_close(stream: &mut TcpStream) {
    let _ = std::io::copy(stream, &mut std::io::sink());
}

#[test]
fn errors_are_distinguished() {
    let unused = Port::reserve();
    assert_matches!(observe_error(unused.number()), Error::NoConnection(_));

    assert_eq!(error_with_timeouts(silent_server(), SHORT_TIMEOUTS), Error::Timeout);

    // One byte from time to time, forever: the timeout applies to the whole response.
    let slow_sender = fake_server(|mut stream| {
        while stream.write_all(b"$").is_ok() {
            std::thread::sleep(Duration::from_millis(50));
        }
    });
    assert_matches!(
        error_with_timeouts(slow_sender, SHORT_TIMEOUTS),
        Error::Timeout | Error::UnknownServer(_)
    );

    let closing = fake_server(|stream| drop(stream.shutdown(Shutdown::Both)));
    assert_matches!(observe_error(closing), Error::ConnectionLost(_), "{:?}", observe_error(closing));

    // The connection closes in the middle of a reply.
    let halfway = fake_server(|mut stream| {
        read_request(&mut stream);
        let _ = stream.write_all(b"$1000\r\nredis_version:7.0.15\r\n");
    });
    assert_matches!(observe_error(halfway), Error::ConnectionLost(_), "{:?}", observe_error(halfway));

    let web = fake_server(|mut stream| {
        read_request(&mut stream);
        let _ = stream.write_all(b"HTTP/1.1 400 Bad Request\r\nConnection: keep-alive\r\n\r\n<html>");
        wait_for_close(&mut stream);
    });
    assert_eq!(observe_error(web), Error::UnknownServer("it says `HTTP/1.1 400 Bad Request`".to_owned()));

    // A server at `maxclients` sends this error on connect, and closes the connection.
    let full = fake_server(|mut stream| drop(stream.write_all(b"-ERR max number of clients reached\r\n")));
    assert_matches!(observe_error(full), Error::ConnectionRejected(_), "{:?}", observe_error(full));

    // A reply that would fill the client's memory.
    let endless = fake_server(|mut stream| {
        let _ = stream.write_all(b"$1000000000\r\n");
        while stream.write_all(&[0; 1 << 14]).is_ok() {}
    });
    assert_eq!(observe_error(endless), Error::UnknownServer("it answers with more than 32 MB".to_owned()));

    // Arrays nested 10,000 deep, which would overflow the stack of a recursive parser.
    let deep = fake_server(|mut stream| drop(stream.write_all("*1\r\n".repeat(10_000).as_bytes())));
    assert_eq!(observe_error(deep), Error::UnknownServer("it says `*1`".to_owned()));

    // Each reply, and the name of the error kind that it must cause.
    for (reply, expected) in [
        ("-LOADING Redis is loading the dataset in memory\r\n", "busy"),
        ("-BUSY Redis is busy running a script.\r\n", "busy"),
        ("-ERR max number of clients reached\r\n", "busy"),
        ("-DENIED Redis is running in protected mode\r\n", "busy"),
        ("-NOAUTH Authentication required.\r\n", "wrong-password"),
        ("-NOPERM this user has no permissions to run the 'info' command\r\n", "forbidden"),
        ("$5\r\nhello\r\n", "unknown-server"),
        (":5\r\n", "unknown-server"),
    ] {
        let port = fake_server(move |mut stream| {
            read_request(&mut stream);
            // The client sends several commands at once, and waits for a reply to each.
            let _ = stream.write_all(reply.repeat(10).as_bytes());
            wait_for_close(&mut stream);
        });
        assert_eq!(observe_error(port).kind().name(), expected, "{reply}");
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn errors_of_real_servers() {
    for server in Servers::redis_and_valkey() {
        // A server that requires authentication.
        let locked = server.launch().line("requirepass right").login(None, "right").start();
        assert_eq!(observe_error(locked.port()), Error::NoAuth, "{server}");
        let wrong = connect_options_with_password(locked.port(), "wrong");
        let reported = observe(&wrong, LONG_TIMEOUTS).map(|state| state.identity);
        assert_matches!(reported, Err(Error::WrongPass(_)), "{server}: {reported:?}");
        let right = connect_options_with_password(locked.port(), "right");
        assert!(observe(&right, LONG_TIMEOUTS).is_ok(), "{server}");

        // Sending a password to a server that requires none is not an error.
        let open = server.launch().line("lua-time-limit 100").start();
        let unneeded_login = connect_options_with_password(open.port(), "needless");
        let state = observe(&unneeded_login, LONG_TIMEOUTS);
        assert!(state.is_ok(), "{server}: {state:?}");

        // A script that never ends.
        let mut stuck = open.connect().unwrap();
        let endless = std::thread::spawn(move || {
            redis::cmd("EVAL").arg("while true do end").arg(0).query::<()>(&mut stuck)
        });
        open.try_command(&["PING"]).ok();
        wait::until("the script is known to be slow", || {
            let Err(error) = open.try_command(&["PING"]) else { return false };
            error.to_string().contains("BUSY") || error.to_string().contains("busy")
        });
        assert_eq!(observe_error(open.port()).kind().name(), "busy", "{server}");
        open.command(&["SCRIPT", "KILL"]);
        assert!(endless.join().unwrap().is_err());

        // A frozen server.
        open.signal("STOP");
        assert_eq!(error_with_timeouts(open.port(), SHORT_TIMEOUTS), Error::Timeout, "{server}");
        open.signal("CONT");

        // If `CONFIG` is renamed, the settings can only be read when `renamed_commands` has the new name.
        let renamed = server.launch().line("rename-command CONFIG hidden").start();
        let state = observe(&connect_options_for_port(renamed.port()), LONG_TIMEOUTS).unwrap();
        assert!(state.settings_error.is_some(), "{server}");
        let with_name = ConnectOptions {
            renamed_commands: [("config".to_owned(), "hidden".to_owned())].into(),
            ..connect_options_for_port(renamed.port())
        };
        assert!(observe(&with_name, LONG_TIMEOUTS).unwrap().settings_error.is_none(), "{server}");
    }
    for server in Servers::by_engine(Engine::Memcached) {
        let memcached = server.launch().start();
        assert_eq!(observe_error(memcached.port()).kind().name(), "unknown-server", "{server}");
    }
}

/// Checks a fleet of `nodes` nodes, with all connections redirected to `port`. Returns how many nodes time out.
fn count_timeouts(nodes: usize, port: u16, timeouts: Timeouts) -> usize {
    let hosts = vec!["\"a\""; nodes].join(", ");
    let fleet = render(&format!(
        "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
         [redis.dead]\nversion = \"7.0\"\ntopology = \"standalone\"\nhosts = [{hosts}]\nport = 7000\n"
    ));
    let to: cachewright_live::Address = format!("127.0.0.1:{port}").parse().unwrap();
    let via = (7000..).take(nodes).map(|port| (format!("127.0.0.1:{port}"), to.clone())).collect();
    let reported = differences(&fleet, &DriftOptions { via, timeouts, ..DriftOptions::default() });
    assert_eq!(reported.len(), nodes, "{reported:#?}");
    reported.iter().filter(|line| line.ends_with(&Error::Timeout.to_string())).count()
}

/// Servers that hang do not delay the others: all timeouts run in parallel.
#[test]
fn timeouts_run_in_parallel() {
    const AT_ONCE: usize = 16;

    assert_eq!(count_timeouts(40, silent_server(), SHORT_TIMEOUTS), 40);

    // This server hangs until all nodes wait for it. A client that waits for one node after another runs into its timeout.
    let held = std::sync::Mutex::new(Vec::new());
    let barrier = fake_server(move |stream| {
        let mut held = held.lock().unwrap();
        held.push(stream);
        if held.len() == AT_ONCE {
            held.clear();
        }
    });
    // The connections are closed and not timed out, so all of them were open at the same time.
    assert_eq!(count_timeouts(AT_ONCE, barrier, Timeouts { retries: 0, ..LONG_TIMEOUTS }), 0);
}

/// If the addresses of two nodes lead to the same server, it is unknown which node that server is. Both get an error
/// instead of differences.
#[test]
#[ignore = "needs servers: run scripts/test"]
fn one_server_does_not_count_as_two() {
    for server in Servers::redis_and_valkey() {
        let engine = server.engine.name();
        let ports = Port::reserve_range(2, false);
        let first = ports[0].number();
        let fleet = render(&format!(
            "format = 1\nname = \"drift\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
             [{engine}.two]\ntopology = \"standalone\"\nhosts = [\"a\", \"a\"]\nport = {first}\n{}",
            version_and_build(server)
        ));
        let deployment = &fleet.model.deployments[0];
        let _instance = fleet.launch(server, deployment, &deployment.nodes[0]).start();
        let to = format!("127.0.0.1:{first}").parse().unwrap();
        let options = DriftOptions {
            via: [(format!("127.0.0.1:{}", first + 1), to)].into(),
            ..DriftOptions::default()
        };
        let reported = differences(&fleet, &options);
        assert_eq!(reported.len(), 2, "{server}: {reported:?}");
        assert!(
            reported.iter().all(|line| line.contains("reaches the same server as")),
            "{server}: {reported:?}"
        );
    }
}
