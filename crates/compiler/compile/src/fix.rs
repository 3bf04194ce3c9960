//! Applies safe fixes in memory. Every input of the run is checked again before a fix is kept, so that a shared
//! file stays valid for all of them. The caller reads and writes the files.
//!
//! Fixing goes in rounds. Each round turns the fixes of the current diagnostics into `Patch`es, applies as many as it
//! can to a copy of the files, and checks that copy. [`apply_fixes`] does this for `check --fix`, and
//! [`edit_and_fix`] after the edits of `upgrade`.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};

use cachewright_diagnostic::edits::is_json;
use cachewright_diagnostic::{
    Applicability, Diagnostic, Diagnostics, Edit, Level, Rule, SourceId, Sources, Tag, edits,
};
use cachewright_model::spec::{Date, FileReader};

use crate::{Compiled, compile};

/// A round of fixes can reveal more to fix. Rounds always terminate, but this bounds the time for large specs.
const MAX_ROUNDS: usize = 100;

/// Specs with their fixes applied.
#[derive(Debug, Default)]
pub struct FixOutcome {
    /// The specs with the remaining diagnostics.
    pub compiled: Vec<Compiled>,
    /// The diagnostics that were fixed, in the order in which that happened.
    pub fixed: Vec<FixedDiagnostics>,
    /// The changed files, by canonical path.
    pub files: BTreeMap<PathBuf, EditedFile>,
}

impl FixOutcome {
    /// How many existing servers were checked. A fix must not change that: hiding a server would also hide its findings.
    fn server_count(&self) -> usize {
        self.compiled.iter().map(|compiled| compiled.servers.len()).sum()
    }

    fn diagnostics(&self) -> impl Iterator<Item = &Diagnostic> {
        self.compiled.iter().flat_map(|compiled| compiled.diagnostics.iter())
    }
}

/// Fixed diagnostics, with the sources from before the fix.
#[derive(Debug)]
pub struct FixedDiagnostics {
    pub diagnostics: Diagnostics,
    pub sources: Sources,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EditedFile {
    /// Its name in messages.
    pub name: String,
    pub old: String,
    pub new: String,
}

/// Applies the fixes of all specs. They must have been compiled from the current files.
pub fn apply_fixes(
    specs: &[PathBuf],
    compiled: Vec<Compiled>,
    files: &dyn FileReader,
    today: Date,
) -> FixOutcome {
    apply_fixes_with(specs, compiled, files, &|texts| compile_edited(specs, files, texts, today))
}

/// Checks the inputs with these edits, which are given by canonical path.
type Recheck<'a> = dyn Fn(&BTreeMap<PathBuf, EditedFile>) -> Vec<Compiled> + 'a;

/// Like [`apply_fixes`], for inputs of any kind. `specs` has the main files of the inputs that are specs, and is
/// empty if there are none.
pub fn apply_fixes_with(
    specs: &[PathBuf],
    compiled: Vec<Compiled>,
    files: &dyn FileReader,
    recheck: &Recheck<'_>,
) -> FixOutcome {
    Fixer { specs, files, recheck, editable: None }
        .fix_all(FixOutcome { compiled, ..FixOutcome::default() }, BTreeSet::new())
}

fn compile_edited(
    specs: &[PathBuf],
    files: &dyn FileReader,
    texts: &BTreeMap<PathBuf, EditedFile>,
    today: Date,
) -> Vec<Compiled> {
    let mut compiled: Vec<_> =
        specs.iter().map(|path| compile(path, &Overlay { files, texts }, today)).collect();
    compiled.iter_mut().for_each(Compiled::check_rendering);
    compiled
}

/// A spec before and after [`edit_and_fix`].
#[derive(Debug)]
pub struct EditedSpec {
    pub old: Compiled,
    /// The edited spec, with safe fixes applied to the diagnostics that the edits caused.
    pub new: FixOutcome,
    /// If the new versions lack some settings: the spec without them, which compiles and can be diffed.
    pub without_unsupported_settings: Option<Compiled>,
}

/// Applies `edits` to a spec in memory, then the safe fixes for the diagnostics that they cause. Returns `None` if an
/// edit cannot be applied.
pub fn edit_and_fix(
    spec: &Path,
    compiled: Compiled,
    edits: &[Edit],
    files: &dyn FileReader,
    today: Date,
) -> Option<EditedSpec> {
    let specs = &[spec.to_owned()];
    // Fixes may only change the spec and the files that `edits` change. Any other layer may be shared with specs that
    // stay on the old version.
    let edited = edits.iter().map(|edit| Path::new(&compiled.sources.get(edit.span().source).name));
    let editable = Some(edited.chain([spec]).map(|path| files.canonical_path(path)).collect());
    let fixer =
        Fixer { specs, files, recheck: &|texts| compile_edited(specs, files, texts, today), editable };
    let patches: Vec<Patch> =
        edits.iter().map(|edit| fixer.patch_for(edit, &compiled)).collect::<Option<_>>()?;
    let mut old = FixOutcome { compiled: vec![compiled], ..FixOutcome::default() };
    // The findings from before the edits are skipped, so that only what the edits caused is fixed.
    let skipped = old.diagnostics().map(diagnostic_key).collect();
    let new = fixer.fix_all(fixer.apply(&old, &patches), skipped);

    // A spec with unsupported settings cannot be diffed, so the caller also gets a copy without them.
    let removals = fixer.unsupported_setting_removals(&new);
    let without_unsupported =
        if removals.is_empty() { None } else { fixer.apply(&new, &removals).compiled.pop() };
    Some(EditedSpec { old: old.compiled.pop()?, new, without_unsupported_settings: without_unsupported })
}

/// Reads edited files from memory, and all others from `files`.
struct Overlay<'a> {
    files: &'a dyn FileReader,
    texts: &'a BTreeMap<PathBuf, EditedFile>,
}

impl FileReader for Overlay<'_> {
    fn read(&self, path: &Path) -> io::Result<String> {
        match self.texts.get(&self.files.canonical_path(path)) {
            Some(text) => Ok(text.new.clone()),
            None => self.files.read(path),
        }
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.files.list(dir)
    }

    fn access_help(&self, path: &Path) -> Option<String> {
        self.files.access_help(path)
    }
}

/// Identifies a diagnostic across edits, which move its span.
pub type DiagnosticKey = (&'static Rule, String);

pub fn diagnostic_key(diagnostic: &Diagnostic) -> DiagnosticKey {
    (diagnostic.rule, diagnostic.title.clone())
}

/// A replacement in a file that several specs may share.
#[derive(PartialEq)]
struct Patch {
    file: PathBuf,
    range: Range<usize>,
    text: String,
}

impl Patch {
    fn touches(&self, other: &Patch) -> bool {
        self.file == other.file && self.range.start <= other.range.end && other.range.start <= self.range.end
    }
}

struct PendingFix {
    /// The index of the first spec that reported it.
    spec_index: usize,
    /// The diagnostic that it fixes, once for each spec that reported it.
    diagnostics: Vec<Diagnostic>,
    patches: Vec<Patch>,
}

impl PendingFix {
    fn touches(&self, patches: &[Patch]) -> bool {
        self.patches.iter().any(|earlier| patches.iter().any(|patch| patch.touches(earlier)))
    }
}

struct Fixer<'a> {
    /// The main files of the specs, as opposed to the layers that they extend.
    specs: &'a [PathBuf],
    files: &'a dyn FileReader,
    recheck: &'a Recheck<'a>,
    /// The canonical paths of the files that fixes may change. `None` allows all.
    editable: Option<BTreeSet<PathBuf>>,
}

impl Fixer<'_> {
    /// Applies fixes in rounds until none is left. The diagnostics in `skipped` are not fixed.
    fn fix_all(&self, mut current: FixOutcome, mut skipped: BTreeSet<DiagnosticKey>) -> FixOutcome {
        let mut fixed = Vec::new();
        for _ in 0..MAX_ROUNDS {
            let pending = self.pending_fixes(&current, &skipped);
            let Some((applied, next)) = self.try_fixes(&current, &pending, &mut skipped) else { break };
            for fixes in applied.chunk_by(|a, b| a.spec_index == b.spec_index) {
                let compiled = &current.compiled[fixes[0].spec_index];
                let diagnostics = fixes.iter().map(|fix| fix.diagnostics[0].clone()).collect();
                fixed.push(FixedDiagnostics { diagnostics, sources: compiled.sources.clone() });
            }
            current = next;
        }
        FixOutcome { fixed, ..current }
    }

    /// Chooses the fixes for one round, and returns them with their result. `None` if no fix helps.
    ///
    /// It tries all of `pending`, then the first half, and so on, until a batch causes no new diagnostics. Failing
    /// that, it takes the first single fix that lowers the `ProblemCounts`, and adds the ones before it to `skipped`.
    fn try_fixes<'f>(
        &self,
        current: &FixOutcome,
        pending: &'f [PendingFix],
        skipped: &mut BTreeSet<DiagnosticKey>,
    ) -> Option<(&'f [PendingFix], FixOutcome)> {
        let mut batch = pending;
        while !batch.is_empty() {
            let next = self.apply(current, batch.iter().flat_map(|fix| &fix.patches));
            if next.server_count() == current.server_count() && has_no_side_effects(current, &next, batch) {
                return Some((batch, next));
            }
            batch = &batch[..batch.len() / 2];
        }
        for fix in pending {
            let next = self.apply(current, &fix.patches);
            if next.server_count() == current.server_count()
                && problem_counts(&next) < problem_counts(current)
            {
                return Some((std::slice::from_ref(fix), next));
            }
            skipped.insert(diagnostic_key(&fix.diagnostics[0]));
        }
        None
    }

    /// The safe fixes, in diagnostic order. A fix that overlaps an earlier one waits for the next round.
    fn pending_fixes(&self, current: &FixOutcome, skipped: &BTreeSet<DiagnosticKey>) -> Vec<PendingFix> {
        let mut pending: Vec<PendingFix> = Vec::new();
        for (spec_index, compiled) in current.compiled.iter().enumerate() {
            for diagnostic in compiled.diagnostics.iter() {
                if skipped.contains(&diagnostic_key(diagnostic)) {
                    continue;
                }
                let Some(patches) = self.safe_patches(diagnostic, compiled, current) else { continue };
                match pending.iter_mut().find(|earlier| earlier.touches(&patches)) {
                    // Specs that share a layer report the same fix.
                    Some(same) if same.patches == patches => same.diagnostics.push(diagnostic.clone()),
                    Some(_) => {}
                    None => pending.push(PendingFix {
                        spec_index,
                        diagnostics: vec![diagnostic.clone()],
                        patches,
                    }),
                }
            }
        }
        pending
    }

    /// The patches that fix a diagnostic of `compiled`. `None` if it has no fix, or if any part of the fix is not safe.
    fn safe_patches(
        &self,
        diagnostic: &Diagnostic,
        compiled: &Compiled,
        current: &FixOutcome,
    ) -> Option<Vec<Patch>> {
        let fix = diagnostic.fix.as_ref().filter(|fix| fix.applicability == Applicability::Safe)?;
        let patches: Vec<Patch> =
            fix.edits.iter().map(|edit| self.safe_patch_for(edit, compiled)).collect::<Option<_>>()?;
        // Only inputs without a spec have `servers`. If another one reads the same file, it may need the line.
        let removes_shared_line = !compiled.servers.is_empty()
            && patches.iter().any(|patch| patch.text.is_empty() && self.is_shared(&patch.file, current));
        if removes_shared_line { None } else { Some(patches) }
    }

    /// The patches that remove the settings which the versions in the first spec do not have.
    fn unsupported_setting_removals(&self, outcome: &FixOutcome) -> Vec<Patch> {
        outcome
            .diagnostics()
            // Lints about a name do not keep the spec from compiling.
            .filter(|diagnostic| diagnostic.rule.has_tag(Tag::SettingName) && !diagnostic.rule.is_lint())
            .filter_map(Diagnostic::span)
            .filter_map(|span| self.patch_for(&Edit::Remove { span }, &outcome.compiled[0]))
            .collect()
    }

    /// Whether more than one input reads the file.
    fn is_shared(&self, file: &Path, current: &FixOutcome) -> bool {
        current.compiled.iter().filter(|compiled| self.reads(compiled, file)).count() > 1
    }

    fn reads(&self, compiled: &Compiled, file: &Path) -> bool {
        compiled.sources.iter().any(|source| self.files.canonical_path(Path::new(&source.name)) == file)
    }

    fn patch_for(&self, edit: &Edit, compiled: &Compiled) -> Option<Patch> {
        let change = edits::resolve(edit, &compiled.sources)?;
        let file = self.files.canonical_path(Path::new(&compiled.sources.get(change.source).name));
        Some(Patch { file, range: change.range, text: change.text })
    }

    /// Like [`Self::patch_for`], but `None` for an edit that must not be made automatically.
    fn safe_patch_for(&self, edit: &Edit, compiled: &Compiled) -> Option<Patch> {
        let id = edit.span().source;
        let patch = self.patch_for(edit, compiled)?;
        let is_editable = !is_json(compiled.sources.get(id))
            && !is_template(compiled, id)
            && self.editable.as_ref().is_none_or(|files| files.contains(&patch.file));
        let mut secrets = compiled.sources.get(id).secrets().iter();
        let touches_secret =
            secrets.any(|secret| patch.range.start < secret.end && secret.start < patch.range.end);
        // A spec outside this run may need what would be removed from a shared layer.
        let removes_from_layer = matches!(edit, Edit::Remove { .. })
            && self.specs.iter().all(|spec| self.files.canonical_path(spec) != patch.file);
        (is_editable && !touches_secret && !removes_from_layer).then_some(patch)
    }

    /// Patches a copy of the files and checks every input again.
    fn apply<'p>(&self, current: &FixOutcome, patches: impl IntoIterator<Item = &'p Patch>) -> FixOutcome {
        let mut patches: Vec<&Patch> = patches.into_iter().collect();
        patches.sort_by_key(|patch| (&patch.file, patch.range.start, patch.range.end));
        let mut texts = current.files.clone();

        for patches in patches.chunk_by(|a, b| a.file == b.file) {
            let file = &patches[0].file;
            let mut sources = current.compiled.iter().flat_map(|compiled| compiled.sources.iter());
            let Some(source) = sources.find(|source| {
                !source.is_mapped() && self.files.canonical_path(Path::new(&source.name)) == *file
            }) else {
                continue;
            };
            let new = patched_text(&source.text, patches);
            // After several rounds, `old` is still the text on disk.
            let old = texts.remove(file).map_or_else(|| source.text.clone(), |text| text.old);
            texts.insert(file.clone(), EditedFile { name: source.name.clone(), old, new });
        }
        FixOutcome { compiled: (self.recheck)(&texts), fixed: Vec::new(), files: texts }
    }
}

/// Applies patches that are sorted by their range.
fn patched_text(text: &str, patches: &[&Patch]) -> String {
    let mut patched = String::new();
    let mut copied = 0;
    for patch in patches {
        // Removals of adjacent elements overlap in the comma between them.
        patched.push_str(&text[copied..patch.range.start.max(copied)]);
        patched.push_str(&patch.text);
        copied = patch.range.end.max(copied);
    }
    patched + &text[copied..]
}

/// Whether a source is one of the spec's custom templates.
pub fn is_template(compiled: &Compiled, id: SourceId) -> bool {
    compiled.model.iter().flat_map(|model| &model.templates.dir.files).any(|file| file.source == id)
}

fn count_by_key<'d>(diagnostics: impl Iterator<Item = &'d Diagnostic>) -> BTreeMap<DiagnosticKey, usize> {
    let mut counts = BTreeMap::new();
    for diagnostic in diagnostics {
        *counts.entry(diagnostic_key(diagnostic)).or_insert(0) += 1;
    }
    counts
}

/// Whether the diagnostics of `fixes` are gone, and no others have appeared.
fn has_no_side_effects(before: &FixOutcome, after: &FixOutcome, fixes: &[PendingFix]) -> bool {
    let before = count_by_key(before.diagnostics());
    let remaining_or_fixed = after.diagnostics().chain(fixes.iter().flat_map(|fix| &fix.diagnostics));
    count_by_key(remaining_or_fixed).iter().all(|(key, count)| Some(count) <= before.get(key))
}

/// Compared field by field. Every round must lower these counts, so two fixes cannot undo each other forever.
#[derive(PartialEq, PartialOrd)]
struct ProblemCounts {
    syntax_errors: usize,
    errors: usize,
    diagnostics: usize,
}

fn problem_counts(outcome: &FixOutcome) -> ProblemCounts {
    ProblemCounts {
        syntax_errors: outcome
            .diagnostics()
            .filter(|diagnostic| diagnostic.rule.has_tag(Tag::Unparsed))
            .count(),
        errors: outcome.diagnostics().filter(|diagnostic| diagnostic.level == Level::Error).count(),
        diagnostics: outcome.diagnostics().count(),
    }
}

#[cfg(test)]
mod tests {
    use cachewright_model::spec::MemoryFiles;

    use super::*;
    use crate::example::{EXAMPLE_DAY, compile_example};
    use cachewright_lint::example::Example;

    fn compile_and_fix(specs: &[PathBuf], files: &MemoryFiles) -> FixOutcome {
        let mut compiled: Vec<_> = specs.iter().map(|path| compile(path, files, EXAMPLE_DAY)).collect();
        compiled.iter_mut().for_each(Compiled::check_rendering);
        apply_fixes(specs, compiled, files, EXAMPLE_DAY)
    }

    /// Applies fixes to specs and writes them. Checks that a second run changes nothing.
    fn run(specs: &[&str], files: &mut MemoryFiles) -> FixOutcome {
        let specs: Vec<PathBuf> = specs.iter().map(PathBuf::from).collect();
        let outcome = compile_and_fix(&specs, files);
        for (path, text) in &outcome.files {
            assert_eq!(files.0.get(path), Some(&text.old));
            files.0.insert(path.clone(), text.new.clone());
        }
        let again = compile_and_fix(&specs, files);
        assert!(again.files.is_empty() && again.fixed.is_empty(), "{again:#?}");
        assert_eq!(count_by_key(again.diagnostics()), count_by_key(outcome.diagnostics()));
        outcome
    }

    fn remaining_rules(outcome: &FixOutcome) -> Vec<&'static str> {
        outcome.diagnostics().map(|diagnostic| diagnostic.rule.name).collect()
    }

    fn example_files(example: &Example) -> MemoryFiles {
        let layers = example.layers.iter().map(|(path, text)| (path.as_str(), text.as_str()));
        MemoryFiles::new(&layers.chain([("shop.toml", example.spec.as_str())]).collect::<Vec<_>>())
    }

    const HEAD: &str = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n";

    #[test]
    fn safe_fixes_resolve_their_examples() {
        let mut seen = 0;
        for rule in Rule::offline().filter(|rule| !Example::failing(rule).spec.is_empty()) {
            let example = Example::failing(rule);
            let mut files = example_files(&example);
            let has_safe_fix =
                compile_example(&example.spec, &example.files()).diagnostics.iter().any(|diagnostic| {
                    diagnostic.fix.as_ref().is_some_and(|fix| fix.applicability == Applicability::Safe)
                });
            let outcome = run(&["shop.toml"], &mut files);
            if has_safe_fix {
                seen += 1;
                assert!(remaining_rules(&outcome).is_empty(), "{}: {:#?}", rule.name, outcome.files);
            } else {
                assert!(outcome.files.is_empty(), "{}: {:#?}", rule.name, outcome.files);
            }
        }
        assert!(seen >= 5, "only {seen} examples have a fix");
    }

    #[test]
    fn later_rounds_fix_what_earlier_ones_revealed() {
        let spec = format!(
            "{HEAD}[redis.s] # odd\nversion='7.2'\ntopology = \"standalone\"\nhosts = \"a\" # one\n\
             [redis.s.config]\n  slave-priority=90   # low\n\"slave-read-only\" = true\nunset = [ 'maxmemory',\n  \"hz\" ]\n\
             [lints]\n# why\nunused-host = \"allow\" # gone\n"
        );
        let mut files = MemoryFiles::new(&[("x.toml", &spec)]);
        let outcome = run(&["x.toml"], &mut files);
        assert_eq!(remaining_rules(&outcome), [""; 0]);
        let expected = spec
            .replace("hosts = \"a\"", "hosts = [\"a\"]")
            .replace("slave-priority", "replica-priority")
            .replace("\"slave-read-only\"", "replica-read-only")
            .replace("unset = [ 'maxmemory',\n  \"hz\" ]\n", "")
            .replace("unused-host = \"allow\" # gone\n", "");
        assert_eq!(files.0[Path::new("x.toml")], expected);
    }

    #[test]
    fn many_fixes_of_several_specs_are_all_applied() {
        let deployment = |index: usize| {
            format!(
                "[redis.s{index}]\nversion = \"7.2\"\ntopology = \"standalone\"\nport = {}\nhosts = \"a\"\n\
                 config = {{ slave-priority = 1, unset = [\"hz\"] }}\n",
                7000 + index
            )
        };
        let deployments: String = (0..30).map(deployment).collect();
        let spec = format!("{HEAD}{deployments}[lints]\nunused-host = \"allow\"\n");
        let mut files = MemoryFiles::new(&[("x.toml", &spec), ("y.toml", &spec)]);
        let outcome = run(&["x.toml", "y.toml"], &mut files);
        assert_eq!(remaining_rules(&outcome), [""; 0]);
        let fixed: usize = outcome.fixed.iter().map(|fixed| fixed.diagnostics.iter().count()).sum();
        assert_eq!(fixed, 2 * (30 * 3 + 1));
    }

    #[test]
    fn an_ineffective_setting_is_only_removed_if_it_has_no_replacement() {
        let head =
            format!("{HEAD}[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n");
        let files_with_config =
            |config: &str| MemoryFiles::new(&[("x.toml", &format!("{head}[redis.s.config]\n{config}"))]);
        let mut files = files_with_config("cluster-node-timeout = 5000 # once a cluster\nhz = 20\n");
        assert_eq!(remaining_rules(&run(&["x.toml"], &mut files)), [""; 0]);
        assert_eq!(files.0, files_with_config("hz = 20\n").0);
        let mut files = files_with_config("cluster-replica-no-failover = true\n");
        assert!(
            run(&["x.toml"], &mut files).files.is_empty(),
            "it was meant to keep a node from becoming the primary"
        );
    }

    #[test]
    fn a_fix_that_breaks_something_else_is_not_applied() {
        // One profile for a server that knows only the old name and one that has the new one.
        let spec = format!(
            "{HEAD}[profiles.p.config]\nslave-priority = 1\nslave-read-only = false\n\
             [valkey.v]\nversion = \"8.0\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = 7000\n\
             profiles = [\"p\"]\n[profiles.q.config]\nmasterauth = {{ env = \"P\" }}\n\
             [redis.r]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nprofiles = [\"q\"]\n\
             [valkey.w]\nversion = \"8.0\"\ntopology = \"standalone\"\nhosts = [\"a\"]\nport = 7001\nprofiles = [\"q\"]\n"
        );
        let mut files = MemoryFiles::new(&[("x.toml", &spec)]);
        let outcome = run(&["x.toml"], &mut files);
        assert_eq!(remaining_rules(&outcome), ["renamed-directive"]);
        let text = &files.0[Path::new("x.toml")];
        assert!(
            text.contains("replica-priority = 1\nreplica-read-only = false") && text.contains("masterauth")
        );
    }

    #[test]
    fn a_shared_layer_stays_valid_for_all_specs() {
        let base = "format = 1\nhosts.a.address = '127.0.0.1'\n[profiles.p.config]\nmasterauth.env = 'P'\nslave-priority = 1\n";
        let spec_for = |engine: &str| {
            format!(
                "extends = [\"base.toml\"]\nname = \"x\"\n[{engine}.s]\nversion = \"8.0\"\ntopology = \"standalone\"\n\
                 hosts = [\"a\"]\nprofiles = [\"p\"]\n"
            )
        };
        let redis = spec_for("redis");
        let valkey = spec_for("valkey");
        let list = [("r.toml", redis.as_str()), ("v.toml", valkey.as_str()), ("base.toml", base)];
        let mut files = MemoryFiles::new(&list);
        assert_eq!(remaining_rules(&run(&["r.toml", "v.toml"], &mut files)), ["renamed-directive"]);
        let expected = base.replace("slave-priority", "replica-priority");
        assert_eq!(files.0[Path::new("base.toml")], expected);
        let mut files = MemoryFiles::new(&list);
        assert_eq!(remaining_rules(&run(&["v.toml"], &mut files)), [""; 0]);
        assert_eq!(files.0[Path::new("base.toml")], expected.replace("masterauth", "primaryauth"));
    }

    #[test]
    fn nothing_is_removed_from_a_layer() {
        let base = format!("{HEAD}[redis.s.config]\nunset = [\"maxmemory\"]\n");
        let spec = "extends = [\"base.toml\"]\n[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n";
        let mut files = MemoryFiles::new(&[("x.toml", spec), ("base.toml", &base)]);
        assert_eq!(remaining_rules(&run(&["x.toml"], &mut files)), ["unset-without-effect"]);
    }

    #[test]
    fn hyphens_and_underscores_are_corrected() {
        let spec = format!(
            "{HEAD}[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\ndata_dir = \"/srv/s\"\n\
             config.maxmemory_policy = \"noeviction\"\n[memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\n\
             config.hot-lru-pct = 25\n"
        );
        let mut files = MemoryFiles::new(&[("x.toml", &spec)]);
        assert_eq!(remaining_rules(&run(&["x.toml"], &mut files)), [""; 0]);
        let expected = spec.replace("data_dir", "data-dir").replace("maxmemory_policy", "maxmemory-policy");
        assert_eq!(files.0[Path::new("x.toml")], expected.replace("hot-lru-pct", "hot_lru_pct"));
    }

    #[test]
    fn secrets_and_unsafe_fixes_are_skipped() {
        let spec = format!(
            "{HEAD}[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             [redis.s.config]\nmaxmemory-polcy = \"noeviction\"\nmasterauth = \"hunter2\"\n\
             [redis.s.users.app]\npassword = \"hunter2\"\nrules = \"+@read\"\n"
        );
        let mut files = MemoryFiles::new(&[("x.toml", &spec)]);
        let outcome = run(&["x.toml"], &mut files);
        assert!(outcome.files.is_empty(), "{:#?}", outcome.files);
        assert!(remaining_rules(&outcome).contains(&"unknown-directive"));
    }
}
