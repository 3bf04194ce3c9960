//! Every example and every starter spec is valid.

use cachewright_compile::{Compiled, compile};
use cachewright_diagnostic::output::HumanOptions;
use cachewright_model::spec::Date;
use cachewright_test_fleets::spec_files::SpecFiles;
use cachewright_test_servers::files::repo_path;

const TODAY: Date = time::macros::date!(2026 - 11 - 22);

fn compiled(path: &str) -> Compiled {
    compile(&repo_path(path), &SpecFiles::default(), TODAY)
}

#[test]
fn every_example_has_no_finding() {
    for path in [
        "examples/minimal.toml",
        "examples/local/local.toml",
        "examples/local/app.toml",
        "examples/shop/staging.toml",
        "examples/shop/production.toml",
        "examples/platforms/hosts.toml",
        "examples/platforms/compose.toml",
        "examples/platforms/kubernetes.toml",
        "examples/platforms/elasticache.toml",
        "examples/platforms/redis-cloud.toml",
        "examples/platforms/redis-enterprise.toml",
        "examples/team/dev.toml",
        "examples/team/staging.toml",
        "examples/team/prod.toml",
        "examples/templates/shop.toml",
        "templates/init/standalone.toml",
        "templates/init/replicated.toml",
        "templates/init/sentinel.toml",
        "templates/init/valkey.toml",
        "templates/init/memcached.toml",
    ] {
        let mut compiled = compiled(path);
        compiled.check_rendering();
        let text = cachewright_diagnostic::output::human::render(
            &compiled.diagnostics,
            &compiled.sources,
            &HumanOptions::default(),
        );
        assert!(compiled.diagnostics.is_empty(), "{path}:\n{text}");
        assert!(compiled.checked_model().is_some());
    }
}
