//! Each stage of the pipeline, for fleets of 100, 1,000 and 10,000 nodes.
//!
//!     cargo bench --bench stages

#![allow(clippy::unwrap_used, missing_docs)]

mod fleet;

use std::io;
use std::path::Path;

use cachewright_diagnostic::Diagnostics;
use cachewright_model::spec::FileReader;
use cachewright_model::{Checked, spec};
use cachewright_platforms::render_all;
use cachewright_render::RenderOptions;
use criterion::{BatchSize, BenchmarkId, Criterion, Throughput, criterion_group, criterion_main};
use fleet::Fleet;

struct SingleFile(String);

impl FileReader for SingleFile {
    fn read(&self, _: &Path) -> io::Result<String> {
        Ok(self.0.clone())
    }
}

fn stages(criterion: &mut Criterion) {
    for (name, fleet) in [("plain", Fleet::Plain), ("mixed", Fleet::Mixed), ("clusters", Fleet::Clusters)] {
        for nodes in [100, 1000, 10_000] {
            bench_fleet(criterion, name, fleet, nodes);
        }
    }
}

fn bench_fleet(criterion: &mut Criterion, name: &str, fleet: Fleet, nodes: usize) {
    let reader = SingleFile(fleet.spec(nodes));
    let path = Path::new("fleet.toml");
    let mut group = criterion.benchmark_group(name);
    group.sample_size(10).throughput(Throughput::Elements(u64::try_from(nodes).unwrap()));

    group.bench_with_input(BenchmarkId::new("load", nodes), &reader, |bencher, reader| {
        bencher.iter(|| spec::load(path, reader, &mut Diagnostics::default()));
    });
    let layers = spec::load(path, &reader, &mut Diagnostics::default());
    group.bench_with_input(BenchmarkId::new("decode", nodes), &layers, |bencher, layers| {
        bencher.iter(|| spec::decode(layers, &mut Diagnostics::default()));
    });
    let decoded = spec::decode(&layers, &mut Diagnostics::default()).unwrap();
    group.bench_with_input(BenchmarkId::new("lower", nodes), &decoded, |bencher, decoded| {
        bencher.iter(|| cachewright_model::lower(decoded, &layers, &mut Diagnostics::default()));
    });
    let mut diagnostics = Diagnostics::default();
    let lowered = cachewright_model::lower(&decoded, &layers, &mut diagnostics);
    group.bench_with_input(BenchmarkId::new("check", nodes), &lowered, |bencher, lowered| {
        bencher.iter(|| cachewright_lint::check(lowered));
    });
    let checked = Checked::new(lowered, &diagnostics).unwrap();
    group.bench_with_input(BenchmarkId::new("emit", nodes), &checked, |bencher, checked| {
        bencher.iter_batched(
            || (),
            |()| render_all(checked, &RenderOptions::default()),
            BatchSize::PerIteration,
        );
    });
    group.finish();
}

criterion_group!(benches, stages);
criterion_main!(benches);
