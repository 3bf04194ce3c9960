//! ACL files, memcached.conf, sysconfig files and `CLUSTER NODES`.

#![no_main]

use cachewright_live::ClusterNodes;
use cachewright_servers::text::acl::AclFile;
use cachewright_servers::text::argv::read_sub_options;
use cachewright_servers::text::env_file::EnvFile;
use cachewright_servers::text::memcached_conf::MemcachedConfFile;

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| {
    assert_eq!(AclFile::parse(bytes).to_bytes(), bytes);
    assert_eq!(MemcachedConfFile::parse(bytes).to_bytes(), bytes);
    assert_eq!(EnvFile::parse(bytes).to_bytes(), bytes);
    read_sub_options(bytes);
    ClusterNodes::parse(&String::from_utf8_lossy(bytes));
});
