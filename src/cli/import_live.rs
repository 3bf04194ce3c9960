//! `cachewright import --live`: which servers to read.

use std::collections::{BTreeSet, VecDeque};

use super::drift::access::{password, tls};
use super::import::ImportArgs;
use super::output::Output;
use crate::diagnostic::counted;
use crate::import::{Files, from_state};
use crate::live::{
    Address, Error, Limits, Login, Protocol, Server, State, TlsClient, observe_unknown, reported,
    sentinels_of,
};

/// The most servers that are read: a cluster can have a thousand nodes.
const MOST: usize = 1024;

/// Adds the running servers to the files. Returns whether all of them could be read, or why none can be.
pub(super) fn read(args: &ImportArgs, files: &mut Vec<Files>, output: &mut Output) -> Result<bool, String> {
    let tls = if args.with_tls { Some(TlsClient::new(&tls(&args.tls)?)?) } else { None };
    let login = password().map(|password| Login { user: args.user.clone(), password });
    let mut known: Vec<Address> = Vec::new();
    let mut queue: VecDeque<(Address, bool)> = VecDeque::new();
    for address in &args.live {
        if !known.contains(address) {
            known.push(address.clone());
            queue.push_back((address.clone(), true));
        }
    }
    let mut seen = BTreeSet::new();
    let (mut read, mut complete, mut left_out) = (0, true, Vec::new());
    while let Some((address, has_login)) = queue.pop_front() {
        let server = Server {
            login: login.clone().filter(|_| has_login),
            tls: tls.clone().filter(|_| address.protocol == Protocol::Redis),
            ..Server::at(&address)
        };
        let state =
            observe_unknown(&server, args.without_napi_ids, Limits::default()).unwrap_or_else(State::Unknown);
        // One server can have several addresses.
        let id = state.fields().and_then(|fields| fields.get("run_id"));
        if id.is_some_and(|id| !seen.insert(id.clone())) {
            continue;
        }
        let others = files.last().map_or(0, |files| files.sources.iter().len());
        match from_state(others, &address, &state) {
            Ok(one) => {
                files.push(one);
                read += 1;
            }
            Err(why) => {
                complete = false;
                let help = match &state {
                    State::Unknown(Error::NeedsLogin) if has_login => ": set REDISCLI_AUTH",
                    State::Unknown(Error::NeedsLogin) => {
                        ": give its address with --live, and its password in REDISCLI_AUTH"
                    }
                    _ => "",
                };
                let page = if let State::Unknown(error) = &state { error.see_page() } else { String::new() };
                output.err(format!("could not read {address}: {why}{help}{page}\n"));
            }
        }
        let listens = matches!(state, State::Server(_)) && args.live.contains(&address);
        let sentinels = if listens { sentinels_of(&server) } else { Vec::new() };
        let sentinels = sentinels.into_iter().map(|sentinel| (sentinel, false));
        for (other, same_kind) in reported(&state).into_iter().chain(sentinels) {
            if known.contains(&other) {
                continue;
            }
            known.push(other.clone());
            if args.follow && known.len() <= MOST {
                // A password for servers is none for sentinels.
                queue.push_back((other, has_login && same_kind));
            } else {
                left_out.push(other.to_string());
            }
        }
    }
    if !args.live.is_empty() {
        output.err(format!("read {}\n", counted(read, "running server")));
    }
    if !left_out.is_empty() {
        let how = if args.follow { "add them with --live" } else { "add --follow to include them" };
        output.err(format!("reported, but not read: {}; {how}\n", left_out.join(", ")));
    }
    Ok(complete)
}
