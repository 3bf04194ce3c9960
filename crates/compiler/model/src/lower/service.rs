//! Lowers `service` and `install-dir`: the system user, binary and install directory of a deployment's servers.

use cachewright_diagnostic::Spanned;
use cachewright_servers::catalog::Engine;

use crate::Service;
use crate::spec::{HostPath, ServiceSpec};

/// The service of the deployment or sentinel set with the output directory `dir`.
pub(super) fn service(
    engine: Engine,
    dir: &str,
    spec: Option<&Spanned<ServiceSpec>>,
    install_dir: Option<&Spanned<HostPath>>,
) -> Service {
    let mut service = Service::package_defaults(engine, dir);
    if let Some(spec) = spec {
        if let Some(user) = &spec.user {
            service.user.clone_from(&user.value.0);
            service.group = None;
        }
        if let Some(group) = &spec.group {
            service.group = Some(group.value.0.clone());
        }
        if let Some(binary) = &spec.binary {
            service.binary.clone_from(&binary.value.0);
        }
    }
    if let Some(dir) = install_dir {
        dir.value.0.trim_end_matches('/').clone_into(&mut service.install_dir);
    }
    service
}

#[cfg(test)]
mod tests {
    use crate::Service;
    use crate::testing::{lower_spec, rule_names};

    fn spec(more: &str) -> String {
        format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"127.0.0.1\" }}\n\
                 [redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n{more}\n"
        )
    }

    fn service(more: &str) -> Service {
        lower_spec(&spec(more), &[]).model.unwrap().deployments[0].service.clone()
    }

    #[test]
    fn the_group_defaults_to_that_of_the_user() {
        let default_service = service("");
        assert_eq!(
            (default_service.user.as_str(), default_service.group.as_deref()),
            ("redis", Some("redis"))
        );
        assert_eq!(default_service.install_dir, "/etc/cachewright/s");
        let custom = service("service = { user = \"cache\" }\ninstall-dir = \"/opt/c/\"");
        assert_eq!((custom.user.as_str(), custom.group), ("cache", None));
        assert_eq!(
            (custom.install_dir.as_str(), custom.binary.as_str()),
            ("/opt/c", "/usr/bin/redis-server")
        );
        let both = service("service = { user = \"cache\", group = \"ops\", binary = \"/opt/redis\" }");
        assert_eq!((both.group.as_deref(), both.binary.as_str()), (Some("ops"), "/opt/redis"));
    }

    #[test]
    fn values_that_systemd_rejects_are_reported() {
        for more in [
            "service = { user = \"a b\" }",
            "service = { group = \"-x\" }",
            "service = { binary = \"redis-server\" }",
            "install-dir = \"/etc/../srv\"",
        ] {
            assert_eq!(rule_names(&spec(more)), ["invalid-field"], "{more}");
        }
    }

    #[test]
    fn every_kind_of_server_has_a_service() {
        let model = lower_spec(&spec(
            "[sentinels.main]\nversion = \"7.2\"\nhosts = [\"a\"]\nengine = \"valkey\"\n\
             [memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\ninstall-dir = \"/opt/m\"\nconfig.user = \"www\"\n",
        ), &[])
        .model
        .unwrap();
        let sentinels = &model.sentinel_set("main").unwrap().service;
        assert_eq!(sentinels.binary, "/usr/bin/valkey-server");
        assert_eq!(sentinels.install_dir, "/etc/cachewright/sentinels-main");
        let memcached = &model.memcached().next().unwrap().service;
        assert_eq!((memcached.user.as_str(), memcached.install_dir.as_str()), ("www", "/opt/m"));
        assert_eq!(memcached.group, None);
    }
}
