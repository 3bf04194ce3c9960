//! The rule `storage-without-path`.

use crate::check::memcacheds::MemcachedServer;
use crate::check::rule;
use crate::diagnostic::{Diagnostic, Diagnostics};
use crate::model::Model;

rule!("storage-without-path", group: Memcached, level: Warning, enabled: ByDefault, needs: Settings);

fn check(model: &Model, findings: &mut Diagnostics) {
    for server in MemcachedServer::all(model).filter(|server| server.given("ext_path").is_none()) {
        for option in server.node.own.list().filter(|option| option.name.starts_with("ext_")) {
            let place = server.place(option);
            let title = format!("`{}` has no effect: `{}` has no `ext_path`", option.name, server.name());
            findings.push(
                Diagnostic::new(RULE, place, title)
                    .help("write `ext_path = \"FILE:SIZE\"`, or remove the option")
                    .of(server.name()),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::testing::rule_names;

    fn codes(version: &str, config: &str) -> Vec<&'static str> {
        rule_names(&format!(
            "format = 1\nname = \"x\"\n[hosts]\na = {{ address = \"10.0.0.1\", cpus = 4 }}\n[memcached.m]\n\
             version = \"{version}\"\nhosts = [\"a\"]\n[memcached.m.config]\n{config}\n"
        ))
    }

    #[test]
    fn each_option_is_named() {
        let two = ["storage-without-path", "storage-without-path"];
        assert_eq!(codes("1.6.38", "ext_threads = 2\next_item_age = 60"), two);
    }
}
