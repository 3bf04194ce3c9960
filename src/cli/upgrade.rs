//! `cachewright upgrade`: the diff between a spec and the same spec with another version. For configuration files, that is
//! the spec that `import` writes.

use std::path::PathBuf;

use super::args::ReadingArgs;
use super::diff::{ChangesArgs, Side, print};
use super::exit::Exit;
use super::files::{Editable, is_stdin, rewrite, today};
use super::output::Output;
use crate::change::{Diff, Rendered, UpgradeDiagnostics, diff};
use crate::import::Files;
use crate::pipeline::existing::check_existing;
use crate::pipeline::fix::Outcome;
use crate::pipeline::import::import;
use crate::pipeline::upgrade::{edits, new_diagnostics, only_in_files};
use crate::servers::catalog::{Engine, Release, VersionRange};

#[derive(Debug, clap::Args)]
pub(super) struct UpgradeArgs {
    /// The spec, or the configuration file of a server (redis.conf); `-` reads standard input
    #[arg(value_name = "FILE")]
    spec: PathBuf,

    /// The deployments to upgrade (`sessions`, `sentinels-main`). Default: all that have such a version
    #[arg(value_name = "DEPLOYMENT")]
    deployments: Vec<String>,

    /// The new version: `8.12`, `8.10.2`, or `valkey-9.1` to change the product as well
    #[arg(long, value_name = "VERSION", value_parser = Release::parts)]
    to: (Option<Engine>, VersionRange),

    /// The version that the server of a configuration file runs now, such as 7.2 or valkey-8.1
    #[arg(long = "version", value_name = "VERSION", conflicts_with = "write")]
    release: Option<Release>,

    /// Also edit the spec: the versions, and the settings that have another name or no longer exist
    #[arg(long)]
    write: bool,

    #[command(flatten)]
    changes: ChangesArgs,

    #[command(flatten)]
    reading: ReadingArgs,
}

pub(super) fn run(args: &UpgradeArgs, output: &mut Output) -> Exit {
    if args.write && is_stdin(&args.spec) {
        return output.usage("`--write` cannot change standard input: pass the path of the spec");
    }
    let spec = match editable(args) {
        Ok(spec) => spec,
        Err(why) => return output.usage(&why),
    };
    let compiled = spec.compile();
    let edits = match edits(&compiled, args.to, &args.deployments) {
        Ok(edits) => edits,
        Err(why) => return output.usage(&why),
    };
    if edits.is_empty() {
        return match Side::of(compiled, false, output) {
            Ok(spec) => print(&Diff::default(), &spec, &args.changes, output),
            Err(exit) => exit,
        };
    }
    let Some(edited) = spec.edit(compiled, &edits) else {
        return output.usage("cannot edit the spec: set `version` by hand, and use `cachewright diff`");
    };
    let findings = if spec.existing.is_empty() {
        new_diagnostics(&edited.old.findings, &edited.new)
    } else {
        spec.existing.iter().flat_map(|files| findings_in(files, args)).collect()
    };
    let Outcome { compiled, texts, .. } = edited.new;
    let Some(new) = edited.without_refused.or(compiled.into_iter().next()) else { return Exit::Unchecked };
    let side = |compiled, output: &mut Output| Side::of(compiled, false, output);
    let (old, new) = match side(edited.old, output).and_then(|old| Ok((old, side(new, output)?))) {
        Ok(sides) => sides,
        Err(exit) => return exit,
    };
    let mut diff = if spec.existing.is_empty() {
        diff(old.rendered(), new.rendered())
    } else {
        // These servers have no rendered files yet.
        let mut diff =
            diff(Rendered { files: &[], ..old.rendered() }, Rendered { files: &[], ..new.rendered() });
        only_in_files(&mut diff, &spec.existing);
        diff
    };
    diff.diagnostics = findings;
    let exit = print(&diff, &new, &args.changes, output);
    if args.write {
        if let Err(why) = rewrite(&texts) {
            return output.usage(&why);
        }
        let own = args.spec.to_string_lossy();
        for text in texts.values() {
            let others = if text.name == own { "" } else { "; check all other specs that extend it" };
            output.err(format!("wrote {}{others}\n", text.name));
        }
    }
    exit
}

/// The spec, or the one for the configuration files.
fn editable(args: &UpgradeArgs) -> Result<Editable, String> {
    let mut spec = Editable::read(&args.spec, &args.reading)?;
    if spec.existing.is_empty() {
        return match args.release {
            Some(_) => Err("`--version` is for configuration files: a spec has its versions".to_owned()),
            None => Ok(spec),
        };
    }
    if args.write {
        return Err("`--write` only edits specs".to_owned());
    }
    if args.release.is_none() && spec.existing.iter().any(|files| files.release.is_none()) {
        return Err("which version runs now? Add it, for example `--version 7.2`".to_owned());
    }
    let name = args.spec.file_stem().unwrap_or_default().to_string_lossy();
    let imported = import(&name, &spec.existing, args.release, today())?;
    spec.import(imported.text);
    Ok(spec)
}

/// What `check` says about configuration files only for the new version.
fn findings_in(files: &Files, args: &UpgradeArgs) -> Vec<UpgradeDiagnostics> {
    let Some(now) = args.release.or(files.release) else { return Vec::new() };
    let (engine, versions) = args.to;
    let then = Release { engine: engine.unwrap_or(now.engine), versions };
    let check = |release| check_existing(files, Some(release), today());
    let new = Outcome { compiled: vec![check(then)], ..Outcome::default() };
    let mut findings = new_diagnostics(&check(now).findings, &new);
    for batch in &mut findings {
        batch.diagnostics.retain_mut(|diagnostic| {
            diagnostic.owner = None;
            true
        });
    }
    findings
}
