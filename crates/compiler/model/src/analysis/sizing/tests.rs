//! Tests of the memory estimates for whole keyspaces.

use super::*;
use crate::testing::lower_spec;

fn spec(deployment: &str, keyspace: &str) -> String {
    format!(
        "format = 1\nname = \"x\"\nhosts.a.address = \"127.0.0.1\"\n[redis.main]\nversion = \"7.0\"\nhosts = [\"a\"]\n\
         {deployment}\n[keyspaces.k]\ndeployment = \"main\"\n{keyspace}"
    )
}

const STANDALONE: &str =
    "topology = \"standalone\"\nconfig.maxmemory = \"100mb\"\nconfig.maxmemory-policy = \"noeviction\"";

fn per_server(deployment: &str, keyspace: &str) -> Estimate {
    estimate(&lower_spec(&spec(deployment, keyspace), &[]).model.unwrap())[0].per_server()
}

#[test]
fn sorted_sets_fill_a_server_where_a_real_one_is_full() {
    // Debian's Redis 7.0.15 with 100 MB is full at key 1,634.
    let full = per_server(
        STANDALONE,
        "key = \"k:{id:int}\"\ntype = \"zset\"\nentries = 1634\nelements = 500\nelement-size = 16",
    );
    assert!((97.0..103.0).contains(&(full.high / f64::from(1 << 20))), "{full}");
}

#[test]
fn a_fixed_hash_tag_puts_all_keys_on_one_shard() {
    let share = |key: &str| {
        let keyspace = format!("key = \"{key}\"\nstrategy = \"none\"\nentries = 300_000\nvalue-size = 1000");
        per_server("topology = \"cluster\"\nshards = 3\nreplicas = 0", &keyspace).low
    };
    assert!((2.8..3.1).contains(&(share("k:{'all'}:{id}") / share("k:{{id}}"))));
}

#[test]
fn extreme_declarations_give_finite_estimates() {
    let types = ["string", "hash", "list", "set", "zset", "stream", "hyperloglog", "bitmap", "geo"];
    for (data_type, size) in types.iter().flat_map(|name| ["0", "\"1024gb\""].map(|size| (name, size))) {
        let sizes = ["value-size", "elements", "element-size", "field-size", "key-size"]
            .map(|key| format!("{key} = {size}\n"));
        let keyspace = format!(
            "key = \"k:{{id}}\"\ntype = \"{data_type}\"\nentries = 1_000_000_000_000\n{}",
            sizes.concat()
        );
        let Estimate { low, high } = per_server(STANDALONE, &keyspace);
        assert!(0.0 < low && low <= high && high.is_finite(), "{keyspace}");
    }
}

#[test]
fn the_client_adds_one_field_to_a_hash() {
    let hash =
        "key = \"k\"\ntype = \"hash\"\nelements = 100_000\nelement-size = 10\nfield-size = 10\nstrategy = ";
    let [cached, plain] =
        ["cache-aside", "none"].map(|strategy| per_server(STANDALONE, &format!("{hash}\"{strategy}\"")).low);
    // The field lists the names of the others.
    assert!((1.3e6..1.7e6).contains(&(cached - plain)), "{cached} {plain}");
}
