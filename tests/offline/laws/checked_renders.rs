//! What passes `check` also renders and diffs.

use cachewright::{RenderOptions, compile_file, render_all};
use cachewright_deploy::diff::report::{DiffFormat, DiffReport, emit};
use cachewright_deploy::diff::sides::RenderedSpec;
use cachewright_deploy::{diff, plan};
use cachewright_test_fleets::generated::{self, PLATFORMS};

use super::assert_law;
use super::inputs::{Input, specs};

/// Each has a mistake that no rule looks for, and that shows only when its files are written.
const UNRENDERABLE: [(&str, &str); 8] = [
    ("name-of-a-file", "[redis.'manifest.json']\nSERVER"),
    ("quote-in-a-unit", "[redis.s]\nSERVER\nconfig.logfile = \"/var/log/o'clock/redis.log\""),
    ("comma-in-an-option", "[memcached.m]\nversion = '1.6'\nhosts = ['a']\nconfig.ext_path = '/a,b:1G'"),
    (
        "blank-in-sentinel",
        "[sentinels.m]\nversion = '7.2'\nhosts = ['a']\nconfig.announce-ip.override = 'a b'",
    ),
    ("compose", "[redis.'compose.yaml']\nplatform = 'compose'\nversion = '7.2'\nCACHE"),
    ("kubernetes", "[memcached.m]\nplatform = 'kubernetes'\nversion = '1.6'\nconfig.ext_path = '/a,b:1G'"),
    (
        "elasticache",
        "[redis.Ab]\nplatform = 'elasticache'\nversion = '7.1'\nCACHE\n\
         [redis.ab]\nplatform = 'elasticache'\nversion = '7.1'\nCACHE",
    ),
    (
        "redis-cloud",
        "[redis.a-b]\nplatform = 'redis-cloud'\nversion = '7.2'\nCACHE\n\
         users.c = { passwords.env = 'C', rules = '~* +get' }\n\
         [redis.a]\nplatform = 'redis-cloud'\nversion = '7.2'\nCACHE\n\
         users.b-c = { passwords.env = 'B', rules = '~* +get' }",
    ),
];

fn unrenderable_specs() -> Vec<Input> {
    let input = |(name, body): (&str, &str)| {
        let body = body.replace("SERVER", "version = '7.2'\ntopology = 'standalone'\nhosts = ['a']").replace(
            "CACHE",
            "topology = 'standalone'\nconfig.maxmemory = '256mb'\nmanaged.node-type = 'cache.m7g.large'",
        );
        let text = format!("format = 1\nname = 'x'\nhosts.a.address = '127.0.0.1'\n{body}\n");
        Input::generated(format!("unrenderable/{name}"), "spec.toml", &text)
    };
    UNRENDERABLE.map(input).into()
}

/// Compares, plans and reports as `diff` does. Returns whether anything differs.
fn differs(old: &RenderedSpec, new: &RenderedSpec) -> bool {
    let diff = diff::diff(old.as_diff_side(), new.as_diff_side());
    let steps = plan::for_diff(&old.model, &new.model, &diff);
    let report = DiffReport {
        diff: &diff,
        steps: &steps,
        model: &new.model,
        sources: &new.sources,
        default_span: new.model.span,
    };
    assert!(
        !emit(&report, DiffFormat::Human, cachewright_diagnostic::output::HumanOptions::default()).is_empty()
    );
    !diff.is_empty() || !steps.is_empty()
}

#[test]
fn a_spec_without_errors_renders_and_equals_itself() {
    let mut inputs = specs();
    inputs.extend(unrenderable_specs());
    // `--layout host` and `--with-secrets` can still fail: `check` knows neither the layout nor the secrets.
    assert_law(&inputs, &[], |input| {
        let compiled = compile_file(&input.path);
        if compiled.diagnostics.has_errors() {
            return Vec::new();
        }
        let model = compiled.checked_model().unwrap();
        match RenderedSpec::new(compiled) {
            Ok(spec) if differs(&spec, &spec) => vec!["it differs from itself".to_owned()],
            Ok(_) => Vec::new(),
            Err(_) => vec![format!("{:?}", render_all(&model, &RenderOptions::default()).err())],
        }
    });
}

/// Otherwise the law would hold for them because of some other error.
#[test]
fn only_rendering_finds_the_mistakes_of_the_unrenderable_specs() {
    assert_law(&unrenderable_specs(), &[], |input| {
        let compiled = compile_file(&input.path);
        let errors = compiled.diagnostics.iter().filter(|finding| finding.level == cachewright::Level::Error);
        let titles: Vec<String> = errors.map(|finding| finding.title.clone()).collect();
        if !titles.is_empty() && titles.iter().all(|title| title.starts_with("cannot render ")) {
            return Vec::new();
        }
        vec![format!("its errors are {titles:?}")]
    });
}

#[test]
#[ignore = "is slow: run scripts/test"]
fn a_fleet_diffs_against_itself_on_the_next_platform() {
    for fleet in generated::sample() {
        let render = |text: String| {
            let input = Input::generated(String::new(), "spec.toml", &text);
            RenderedSpec::new(compile_file(&input.path)).unwrap_or_else(|_| panic!("{text}"))
        };
        let specs: Vec<RenderedSpec> =
            PLATFORMS.iter().filter_map(|name| fleet.spec(name)).map(render).collect();
        for (old, new) in specs.iter().zip(specs.iter().cycle().skip(1)) {
            assert!(differs(old, new), "{fleet:?}");
        }
    }
}
