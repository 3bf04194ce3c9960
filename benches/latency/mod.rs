//! A proxy that adds 20 ms to each round trip.

use std::io::{Read, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::{Duration, Instant};

/// The added delay for each direction: half of a round trip.
const ONE_WAY_DELAY: Duration = Duration::from_millis(10);
/// The chunks of up to 64 KB that are on their way in one direction. That is half of Linux's largest TCP window, because
/// on a real link the other half waits for its acknowledgement.
const CHUNKS_IN_FLIGHT: usize = 32;

/// Forwards all connections to a port on loopback, until the process ends.
pub(crate) fn start_proxy(listener: TcpListener, server_port: u16) {
    thread::spawn(move || {
        while let Ok((client, _)) = listener.accept() {
            thread::spawn(move || proxy_connection(client, server_port));
        }
    });
}

/// A proxy cannot delay the round trip for connecting, so this delay is added before the first byte.
fn proxy_connection(client: TcpStream, server_port: u16) {
    let Ok(server) = TcpStream::connect(("127.0.0.1", server_port)) else { return };
    let from_server = server.try_clone().unwrap();
    let to_client = client.try_clone().unwrap();
    thread::spawn(move || forward_with_delay(from_server, to_client));
    thread::sleep(2 * ONE_WAY_DELAY);
    forward_with_delay(client, server);
}

/// Forwards each chunk `ONE_WAY_DELAY` after it was read. Reading continues meanwhile, so the delays do not add up.
fn forward_with_delay(mut from: TcpStream, mut to: TcpStream) {
    to.set_nodelay(true).unwrap();
    let (send, receive) = std::sync::mpsc::sync_channel::<(Instant, Vec<u8>)>(CHUNKS_IN_FLIGHT);
    let sender = thread::spawn(move || {
        for (due, bytes) in receive {
            thread::sleep(due.saturating_duration_since(Instant::now()));
            if to.write_all(&bytes).is_err() {
                break;
            }
        }
        let _ = to.shutdown(Shutdown::Write);
    });
    let mut buffer = vec![0; 64 << 10];
    while let Ok(read @ 1..) = from.read(&mut buffer) {
        if send.send((Instant::now() + ONE_WAY_DELAY, buffer[..read].to_vec())).is_err() {
            break;
        }
    }
    drop(send);
    let _ = sender.join();
}
