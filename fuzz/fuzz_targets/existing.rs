//! `check` and `import` of a configuration file or a command line, from the text to the messages.

#![no_main]

use std::path::Path;

use cachewright::import::{ConfigKind, ServerFiles};
use cachewright::pipeline::existing::check_config_files;
use cachewright::pipeline::import::import;
use cachewright::report::{PrintOptions, human};
use cachewright::spec::{Date, NoFiles};
use libfuzzer_sys::fuzz_target;

fuzz_target!(|text: &str| {
    let today = Date { year: 2026, month: 1, day: 1 };
    let path = Path::new("a.conf");
    if let Some(kind) = ConfigKind::detect(path, text) {
        let release = Some("7.0".parse().unwrap()).filter(|_| kind != ConfigKind::Memcached);
        let files = ServerFiles::read(kind, path, text.to_owned(), &NoFiles);
        let checked = check_config_files(&files, release, today);
        human::render(
            &checked.diagnostics,
            &checked.sources,
            &PrintOptions { color: false, redact: &checked.secret_spans() },
        );
        let _ = import("fuzz", &[files], release, today);
        check_config_files(&ServerFiles::from_command_line(text, &NoFiles), release, today);
    }
});
