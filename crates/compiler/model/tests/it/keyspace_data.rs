//! Random keyspaces: a declaration, the data that it describes, and what that data costs on a real server.
//!
//! This is test support for the memory estimates. A test creates a [`Workload`] from a seed, and compares
//! [`Workload::estimate`] with [`Workload::measure`]. The ranges of the random sizes are arbitrary, and reach both
//! sides of the limits of the compact encodings.

#![allow(clippy::cast_precision_loss, clippy::cast_possible_truncation)]

use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::ops::RangeInclusive;
use std::path::Path;

use cachewright_diagnostic::Diagnostics;
use cachewright_model::lower_layers;
use cachewright_model::spec::{MemoryFiles, load};
use cachewright_test_servers::running_server::RunningServer;
use cachewright_test_servers::servers::{Engine, Server};
use cachewright_test_servers::wait;
use fastrand::Rng;

pub(crate) const TYPES: [&str; 9] =
    ["string", "hash", "list", "set", "zset", "stream", "hyperloglog", "bitmap", "geo"];
/// The settings that a workload may change, each with its default and another value.
const SETTINGS: [(&str, u64, u64); 4] = [
    ("hash-max-ziplist-entries", 512, 64),
    ("hash-max-ziplist-value", 64, 256),
    ("zset-max-ziplist-entries", 128, 512),
    ("set-max-intset-entries", 512, 2000),
];

/// A random keyspace. The same seed always gives the same declaration and the same data.
#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent")]
pub(crate) struct Workload {
    seed: u64,
    pub(crate) data_type: &'static str,
    pub(crate) is_cluster: bool,
    /// The number of keys.
    entries: u64,
    key_size: u64,
    has_ttl: bool,
    /// The number of elements in each key.
    elements: RangeInclusive<u64>,
    /// One range of sizes for each kind of field in a hash or a stream. Other types have one range.
    element_sizes: Vec<RangeInclusive<u64>>,
    field_size: u64,
    is_numeric: bool,
    scores: &'static str,
    /// Whether the server uses the other values of [`SETTINGS`].
    changes_settings: bool,
}

/// A random number whose logarithm is uniformly distributed, so that all orders of magnitude are equally likely.
fn magnitude(random: &mut Rng, min: u64, max: u64) -> u64 {
    #[allow(clippy::cast_sign_loss)]
    return (min as f64 * (max as f64 / min as f64).powf(random.f64())) as u64;
}

fn exactly(number: u64) -> RangeInclusive<u64> {
    number..=number
}

/// At random, either a single number or a range whose end is up to three times its start.
fn spread(random: &mut Rng, min: u64, max: u64) -> RangeInclusive<u64> {
    let low = magnitude(random, min, max);
    low..=if random.bool() { low } else { low + random.u64(1..=2 * low) }
}

/// A range as a spec has it: `"100..900"`.
fn quoted_range(range: &RangeInclusive<u64>) -> String {
    format!("\"{}..{}\"", range.start(), range.end())
}

impl Workload {
    /// The type follows from the seed, in the order of [`TYPES`].
    pub(crate) fn new(seed: u64) -> Self {
        let random = &mut Rng::with_seed(seed);
        let data_type = TYPES[seed as usize % TYPES.len()];
        let is_numeric = !["bitmap", "hyperloglog"].contains(&data_type) && random.u8(..4) == 0;
        let elements = match data_type {
            "string" | "bitmap" => 1..=1,
            // One collection in eight is huge.
            _ if random.u8(..8) == 0 => exactly(magnitude(random, 30_000, 100_000)),
            _ => spread(random, 2, 2000),
        };
        let fields = if ["hash", "stream"].contains(&data_type) { random.u64(1..4) } else { 1 };
        let element_sizes: Vec<_> = (0..fields)
            .map(|_| match data_type {
                _ if is_numeric => exactly(random.u64(6..14)),
                "string" => spread(random, 4, 2000),
                "bitmap" => spread(random, 100, 50_000),
                "list" | "hash" | "stream" => spread(random, 4, 200),
                _ => spread(random, 6, 50),
            })
            .collect();

        // Enough keys to fill 3 to 6 MB, unless one huge key is the whole workload. The 20 bytes for each element and
        // the 60 for each key are a rough overhead. A HyperLogLog stays small however many values it has, so it
        // always needs several keys.
        let bytes = elements.end() * element_sizes.iter().map(|size| size.end() + 20).sum::<u64>();
        let is_one_key = *elements.start() >= 30_000;
        Workload {
            seed,
            data_type,
            is_cluster: random.u8(..4) == 0,
            entries: if is_one_key && data_type != "hyperloglog" {
                1
            } else {
                (random.u64(3_000_000..6_000_000) / (bytes + 60)).max(if is_one_key { 20 } else { 100 })
            },
            key_size: random.u64(10..60),
            has_ttl: random.bool(),
            elements,
            element_sizes,
            field_size: random.u64(5..24),
            is_numeric,
            scores: ["integers", "seconds", "milliseconds", "floats"][random.usize(..4)],
            changes_settings: random.u8(..4) == 0,
        }
    }

    /// Strings that fill about 100 MB, so that pages of 1 MB do not decide the result.
    pub(crate) fn for_memcached(seed: u64) -> Self {
        let size = spread(&mut Rng::with_seed(seed), 20, 300_000);
        let entries = (100_000_000 / size.end()).min(200_000);
        Workload {
            entries,
            element_sizes: vec![size],
            is_numeric: false,
            // Such a seed selects the first type, strings.
            ..Workload::new(seed * TYPES.len() as u64)
        }
    }

    fn settings(&self) -> impl Iterator<Item = (&'static str, u64)> {
        SETTINGS
            .iter()
            .map(|(name, default, other)| (*name, if self.changes_settings { *other } else { *default }))
    }

    /// The keys of its `[keyspaces.NAME]` table, on one line each.
    pub(crate) fn declaration(&self) -> String {
        let sizes = self.element_sizes.iter().map(quoted_range).collect::<Vec<_>>().join(", ");
        let elements = quoted_range(&self.elements);
        let Workload { data_type, entries, key_size, field_size, scores, .. } = self;

        let mut lines = vec![format!("type = \"{data_type}\"\nentries = {entries}\nkey-size = {key_size}")];
        if self.has_ttl {
            lines.push("ttl = \"1h\"".to_owned());
        }
        if self.is_numeric {
            lines.push("numeric = true".to_owned());
        }
        match *data_type {
            "zset" => lines.push(format!("scores = \"{scores}\"")),
            "hash" | "stream" => lines.push(format!("field-size = {field_size}")),
            _ => {}
        }
        lines.push(match *data_type {
            "string" | "bitmap" => format!("value-size = [{sizes}]"),
            "hyperloglog" => format!("elements = {elements}"),
            _ => format!("elements = {elements}\nelement-size = [{sizes}]"),
        });
        lines.join("\n") + "\n"
    }

    /// The estimate for its keys on this server, in bytes, from a spec that declares them. Only a bitmap gives a
    /// range. Its low end applies, because `commands` sets the highest bit first, so the string never grows.
    pub(crate) fn estimate(&self, running: &RunningServer) -> f64 {
        let server = running.server();
        let mut spec = format!(
            "format = 1\nname = \"x\"\nhosts.a.address = \"127.0.0.1\"\n[keyspaces.k]\ndeployment = \"main\"\n\
             key = \"k:{{id:int}}\"\nstrategy = \"none\"\n{}[{}.main]\nversion = \"{}\"\nhosts = [\"a\"]\n",
            self.declaration(),
            server.engine.name(),
            server.minor(),
        );
        if server.engine != Engine::Memcached {
            let stats = running.command_text(&["MEMORY", "MALLOC-STATS"]);
            // The bundled jemalloc is built with a smaller quantum than that of the system.
            let allocator = match stats.lines().find_map(|line| line.strip_prefix("Quantum size: ")) {
                Some("8") => "jemalloc",
                Some(_) => "system-jemalloc",
                None => "libc",
            };
            let topology =
                if self.is_cluster { "\"cluster\"\nshards = 1\nreplicas = 0" } else { "\"standalone\"" };
            let settings: String =
                self.settings().map(|(name, value)| format!("config.{name} = {value}\n")).collect();
            spec = format!("{spec}topology = {topology}\nbuild.allocator = \"{allocator}\"\n{settings}");
        }
        let files = MemoryFiles::new(&[("spec.toml", &spec)]);
        let mut diagnostics = Diagnostics::default();
        let mut layers = load(Path::new("spec.toml"), &files, &mut diagnostics);
        let model = lower_layers(&mut layers, Some(&files), |_| (), &mut diagnostics);
        let sizings = model.as_ref().map_or_default(cachewright_model::sizing::estimate);
        let sizing = sizings.first().unwrap_or_else(|| panic!("{spec}\n{diagnostics:?}"));
        sizing.per_server().low - sizing.server.low
    }

    /// The commands that write the data, one element each: their bytes on the wire, and their number.
    pub(crate) fn commands(&self, is_memcached: bool) -> (Vec<u8>, usize) {
        let random = &mut Rng::with_seed(!self.seed);
        let mut pipeline = redis::Pipeline::new();
        let mut memcached = Vec::new();
        for id in 0..self.entries {
            // Consecutive numbers would not spread over the slots of a cluster as random ones do.
            let name = Rng::with_seed(id).u32(..);
            let key = format!("k:{name:0width$x}", width = self.key_size as usize - 2);
            let count = self.share_of_key(id, &self.elements);
            // The milliseconds between the entries of a stream.
            let step = magnitude(random, 1, 300);
            let first_number = random.f64();
            for index in 0..count {
                let mut size = self.element_sizes[index as usize % self.element_sizes.len()].clone();
                // Strings and bitmaps have one element, so their sizes are spread evenly over the keys.
                if self.elements == (1..=1) {
                    size = exactly(self.share_of_key(id, &size));
                }
                let value = self.element(index, random.u64(size) as usize, first_number);
                match self.data_type {
                    _ if is_memcached => {
                        write!(memcached, "set {key} 1 0 {}\r\n{value}\r\n", value.len()).unwrap();
                    }
                    "stream" => {
                        let mut fields = Vec::new();
                        for (field, size) in (0..).zip(&self.element_sizes) {
                            let value = self.element(index, random.u64(size.clone()) as usize, first_number);
                            fields.push((self.field_name(field), value));
                        }
                        pipeline.cmd("XADD").arg(&key).arg(1_790_000_000_000 + index * step).arg(fields);
                    }
                    "string" if self.has_ttl => _ = pipeline.set_ex(&key, value, 3600),
                    "string" => _ = pipeline.set(&key, value),
                    "bitmap" => _ = pipeline.setbit(&key, 8 * value.len() - 1, true),
                    "hash" => _ = pipeline.hset(&key, self.field_name(index), value),
                    "list" => _ = pipeline.rpush(&key, value),
                    "set" => _ = pipeline.sadd(&key, value),
                    "zset" => _ = pipeline.zadd(&key, value, self.score(random)),
                    "geo" => {
                        _ = pipeline.cmd("GEOADD").arg((
                            &key,
                            90.0 * random.f64(),
                            60.0 * random.f64(),
                            value,
                        ));
                    }
                    _ => _ = pipeline.pfadd(&key, random.u64(..)),
                }
            }
            if self.has_ttl && self.data_type != "string" {
                pipeline.expire(&key, 3600);
            }
        }
        if is_memcached {
            (memcached, self.entries as usize)
        } else {
            (pipeline.get_packed_pipeline(), pipeline.len())
        }
    }

    /// The number in `range` for the key `id`. The keys cover the range evenly, so that even a hundred of them have the
    /// declared sizes.
    fn share_of_key(&self, id: u64, range: &RangeInclusive<u64>) -> u64 {
        range.start() + (range.end() - range.start() + 1) * (2 * id + 1) / (2 * self.entries)
    }

    /// An element of `length` characters that is distinct for each `index`, as members must be. `first_number`, from 0
    /// to 1, says where numeric elements start among the numbers of that length.
    #[allow(clippy::cast_sign_loss)]
    fn element(&self, index: u64, length: usize, first_number: f64) -> String {
        if self.is_numeric {
            let smallest = 10_u64.pow(length as u32 - 1);
            let start = (first_number * 9.0 * smallest as f64) as u64;
            // A step of a large prime visits the numbers of this length without repeating one.
            return (smallest + (start + index * 100_000_007) % (9 * smallest)).to_string();
        }
        let mut text = format!("x{index:x}") + &".".repeat(length);
        text.truncate(length);
        text
    }

    fn field_name(&self, index: u64) -> String {
        format!("f{index:0width$x}", width = self.field_size as usize - 1)
    }

    fn score(&self, random: &mut Rng) -> String {
        match self.scores {
            "integers" => random.u32(..1_000_000).to_string(),
            "seconds" => random.u32(1_790_000_000..1_800_000_000).to_string(),
            "milliseconds" => random.u64(1_790_000_000_000..1_800_000_000_000).to_string(),
            _ => (1000.0 * random.f64()).to_string(),
        }
    }

    /// Writes the data to an empty server. Returns the growth of its memory in bytes.
    pub(crate) fn measure(&self, server: &RunningServer, (commands, count): &(Vec<u8>, usize)) -> f64 {
        if server.server().engine == Engine::Memcached {
            send(server, commands, *count);
            let stats = server.memcached_command("stats slabs");
            return stats
                .iter()
                .find_map(|line| line.strip_prefix("STAT total_malloced ")?.parse().ok())
                .unwrap();
        }
        for (name, value) in self.settings() {
            server.command(&["CONFIG", "SET", name, &value.to_string()]);
        }
        send(server, commands, *count);
        // A high `hz` finishes rehashing sooner.
        server.command(&["CONFIG", "SET", "hz", "500"]);
        let full = settled_memory(server);
        server.command(&["FLUSHALL"]);
        let empty = settled_memory(server);
        server.command(&["CONFIG", "SET", "hz", "10"]);
        full - empty
    }
}

/// A server for [`Workload::measure`]. In cluster mode, it has all slots.
pub(crate) fn start(server: &Server, is_cluster: bool) -> RunningServer {
    if server.engine == Engine::Memcached {
        return server.launch().arg("--memory-limit=1024").start();
    }
    let lines = ["save \"\"", "slowlog-max-len 0"];
    if !is_cluster {
        return server.launch().lines(lines).start();
    }
    let mut nodes = cachewright_test_servers::fleet::cluster_nodes(server, 1, &lines);
    cachewright_test_servers::fleet::join_into_cluster(&nodes);
    nodes.remove(0)
}

/// Sends the commands, and checks that the `count` replies are no errors. A second thread writes, so that neither
/// side blocks on a full buffer.
fn send(server: &RunningServer, commands: &[u8], count: usize) {
    let stream = TcpStream::connect(server.socket_addr()).unwrap();
    std::thread::scope(|scope| {
        scope.spawn(|| (&stream).write_all(commands).unwrap());
        let lines = BufReader::new(&stream).lines().map(Result::unwrap);
        // A `$` line is only the length in front of a reply.
        for line in lines.filter(|line| !line.starts_with('$')).take(count) {
            assert!(!line.starts_with('-') && !line.contains("ERROR"), "{line}");
        }
    });
}

/// `used_memory`, once the tables of keys have finished rehashing and the writer's buffers are freed.
fn settled_memory(server: &RunningServer) -> f64 {
    let mut readings: Vec<f64> = Vec::new();
    wait::until("the used memory stays the same", || {
        readings.push(server.info_field("used_memory").unwrap().parse().unwrap());
        readings
            .last_chunk::<6>()
            .is_some_and(|last| last.iter().all(|reading| (reading - last[0]).abs() < 2000.0))
    });
    readings[readings.len() - 1]
}
