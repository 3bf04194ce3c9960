//! Applies the fixes that are certain, in memory. A fix is kept if its finding disappears and no spec of the run gets
//! another one, so a shared layer stays right for all of them. The caller reads and writes the files.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::diagnostic::{
    Certainty, Diagnostic, Diagnostics, Edit, Level, Rule, SourceId, Sources, Span, builtin,
};
use crate::pipeline::{Compiled, compile};
use crate::spec::{Date, ReadText, edits};

/// The most rounds of fixes. One round can reveal findings that the next one fixes. Each leaves fewer findings, so the
/// rounds end without this limit too, but it could take long for a large spec.
const MOST_ROUNDS: usize = 100;

/// Specs with their fixes applied.
#[derive(Debug, Default)]
pub struct Outcome {
    /// The specs with the remaining findings.
    pub compiled: Vec<Compiled>,
    /// What was fixed, in that order.
    pub fixed: Vec<Fixed>,
    /// The new texts, by file.
    pub texts: BTreeMap<PathBuf, NewText>,
}

/// Findings that were fixed, with the texts from before the fix.
#[derive(Debug)]
pub struct Fixed {
    /// The findings.
    pub findings: Diagnostics,
    /// The texts of their spec.
    pub sources: Sources,
    /// The places of secrets in them.
    pub secrets: Vec<Span>,
}

/// A text that changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NewText {
    /// Its name in messages.
    pub name: String,
    /// The text as it was read.
    pub old: String,
    /// The text to write.
    pub new: String,
}

/// Reads the files of specs, and tells which paths lead to the same file.
pub trait Files: ReadText {
    /// A path that is the same for all paths to one file.
    fn file(&self, path: &Path) -> PathBuf {
        path.to_owned()
    }
}

/// Applies the fixes of all specs. They must have been compiled from the current files.
pub fn apply_fixes(specs: &[PathBuf], compiled: Vec<Compiled>, files: &dyn Files, today: Date) -> Outcome {
    let mut run = Run::new(specs, compiled, files, today);
    run.fix();
    run.outcome()
}

/// An edited spec.
#[derive(Debug)]
pub struct Edited {
    /// The spec as it was.
    pub old: Compiled,
    /// The edited spec, with the certain fixes of what the edits caused. Other findings stay.
    pub new: Outcome,
    /// The edited spec without the settings that its versions lack, if there are any. It shows what else changes.
    pub without_refused: Option<Compiled>,
}

/// Edits a spec. Returns `None` if the place of an edit is ambiguous.
pub fn edit_and_fix(
    spec: &Path,
    compiled: Compiled,
    edits: &[Edit],
    files: &dyn Files,
    today: Date,
) -> Option<Edited> {
    let specs = [spec.to_owned()];
    let mut run = Run::new(&specs, vec![compiled], files, today);
    run.rejected = kinds(&run.compiled).into_keys().collect();
    let changes = run.changes(&run.compiled[0], edits, &[])?;
    run.write(&changes);
    let new = run.compile();
    let old = std::mem::replace(&mut run.compiled, new).remove(0);
    run.fix();
    let texts = run.files.texts.borrow().clone();
    let without_refused = run.without_refused();
    run.files.texts.replace(texts);
    Some(Edited { old, new: run.outcome(), without_refused })
}

/// The files, with new texts in place of some.
struct Overlay<'a> {
    files: &'a dyn Files,
    texts: RefCell<BTreeMap<PathBuf, NewText>>,
}

impl ReadText for Overlay<'_> {
    fn read(&self, path: &Path) -> Result<String, String> {
        match self.texts.borrow().get(&self.files.file(path)) {
            Some(text) => Ok(text.new.clone()),
            None => self.files.read(path),
        }
    }

    fn list(&self, folder: &Path) -> Result<Vec<String>, String> {
        self.files.list(folder)
    }

    fn way_out(&self, path: &Path) -> Option<String> {
        self.files.way_out(path)
    }
}

/// Identifies a finding while the texts change.
pub(super) type Kind = (&'static Rule, String);

/// A fix that can be applied.
struct Candidate {
    /// The findings that it fixes, each as the index of the spec and of the finding in it.
    findings: Vec<(usize, usize)>,
    /// The changes, each with its file.
    changes: Vec<(PathBuf, Range<usize>, String)>,
}

impl Candidate {
    fn overlaps(&self, other: &Candidate) -> bool {
        self.changes.iter().any(|(file, range, _)| {
            let touches = |range: &Range<usize>, other: &Range<usize>| {
                range.start <= other.end && other.start <= range.end
            };
            other.changes.iter().any(|(other_file, other, _)| file == other_file && touches(range, other))
        })
    }
}

struct Run<'a> {
    specs: &'a [PathBuf],
    files: Overlay<'a>,
    today: Date,
    compiled: Vec<Compiled>,
    fixed: Vec<Fixed>,
    /// Fixes that had side effects.
    rejected: BTreeSet<Kind>,
}

impl<'a> Run<'a> {
    fn new(specs: &'a [PathBuf], compiled: Vec<Compiled>, files: &'a dyn Files, today: Date) -> Self {
        let files = Overlay { files, texts: RefCell::default() };
        Run { specs, files, today, compiled, fixed: Vec::new(), rejected: BTreeSet::new() }
    }

    /// Applies fixes until there are none left.
    fn fix(&mut self) {
        for _ in 0..MOST_ROUNDS {
            if !self.round() {
                break;
            }
        }
    }

    /// The first spec without the settings that its versions lack.
    fn without_refused(&self) -> Option<Compiled> {
        let spec = &self.compiled[0];
        let refused = [builtin::UNAVAILABLE_DIRECTIVE, builtin::UNKNOWN_DIRECTIVE];
        let refused = spec.findings.iter().filter(|finding| refused.contains(&finding.rule));
        let removed: Vec<_> = refused
            .filter_map(|finding| {
                let change = edits::resolve(&Edit::Remove { span: finding.span()? }, &spec.sources)?;
                let file = self.files.files.file(Path::new(&spec.sources.get(change.source).name));
                Some((file, change.range, change.text))
            })
            .collect();
        self.write(&removed);
        if removed.is_empty() { None } else { self.compile().pop() }
    }

    fn outcome(self) -> Outcome {
        Outcome { compiled: self.compiled, fixed: self.fixed, texts: self.files.texts.into_inner() }
    }

    fn compile(&self) -> Vec<Compiled> {
        let one = |path: &PathBuf| {
            let mut compiled = compile(path, &self.files, self.today);
            compiled.try_templates();
            compiled
        };
        self.specs.iter().map(one).collect()
    }

    /// Applies one round of fixes. Returns whether there were any.
    fn round(&mut self) -> bool {
        let chosen = self.choose();
        if chosen.is_empty() {
            return false;
        }
        let before = self.files.texts.borrow().clone();
        // If one of them has a side effect or reveals another finding, try fewer and fewer of them.
        let halves = std::iter::successors(Some(chosen.len()), |count| Some(count / 2));
        for count in halves.take_while(|count| *count > 0) {
            if let Some(after) = self.compile_with(&chosen[..count], &before, only_fixed) {
                self.keep(&chosen[..count], after);
                return true;
            }
        }
        for candidate in &chosen {
            let alone = std::slice::from_ref(candidate);
            if let Some(after) = self.compile_with(alone, &before, fewer_findings) {
                self.keep(alone, after);
                return true;
            }
            let (spec, finding) = candidate.findings[0];
            let finding = self.compiled[spec].findings.iter().nth(finding);
            self.rejected.extend(finding.map(kind));
        }
        false
    }

    /// The fixes that do not overlap, in the order of the findings.
    fn choose(&self) -> Vec<Candidate> {
        let mut chosen: Vec<Candidate> = Vec::new();
        for (spec, compiled) in self.compiled.iter().enumerate() {
            let secrets = compiled.secrets();
            for (at, finding) in compiled.findings.iter().enumerate() {
                let sure = finding.fix.as_ref().filter(|fix| fix.certainty == Certainty::Sure);
                let Some(fix) = sure.filter(|_| !self.rejected.contains(&kind(finding))) else { continue };
                let Some(changes) = self.changes(compiled, &fix.edits, &secrets) else { continue };
                let candidate = Candidate { findings: vec![(spec, at)], changes };
                match chosen.iter_mut().find(|other| other.overlaps(&candidate)) {
                    Some(same) if same.changes == candidate.changes => same.findings.push((spec, at)),
                    Some(_) => {}
                    None => chosen.push(candidate),
                }
            }
        }
        chosen
    }

    /// The changes that edits make, or `None` if one of them must not be made automatically.
    fn changes(
        &self,
        compiled: &Compiled,
        edits: &[Edit],
        secrets: &[Span],
    ) -> Option<Vec<(PathBuf, Range<usize>, String)>> {
        let mut changes = Vec::new();
        for edit in edits {
            let change = edits::resolve(edit, &compiled.sources)?;
            let touches = |secret: &Span| {
                let other = secret.range();
                secret.source == change.source
                    && change.range.start < other.end
                    && other.start < change.range.end
            };
            let named = Path::new(&compiled.sources.get(change.source).name);
            let file = self.files.files.file(named);
            // Another spec, which is not part of this run, may need what would be removed from a layer.
            let removes = matches!(edit, Edit::Remove { .. });
            let own = self.specs.iter().any(|spec| self.files.files.file(spec) == file);
            if secrets.iter().any(touches) || is_template(compiled, change.source) || (removes && !own) {
                return None;
            }
            changes.push((file, change.range, change.text));
        }
        (!changes.is_empty()).then_some(changes)
    }

    /// Compiles the specs with some fixes applied. If the result does not pass, these fixes are undone.
    fn compile_with(
        &self,
        chosen: &[Candidate],
        before: &BTreeMap<PathBuf, NewText>,
        passes: fn(&[Compiled], &[Compiled], &[Candidate]) -> bool,
    ) -> Option<Vec<Compiled>> {
        self.write(chosen.iter().flat_map(|candidate| &candidate.changes));
        let after = self.compile();
        if passes(&self.compiled, &after, chosen) {
            return Some(after);
        }
        self.files.texts.replace(before.clone());
        None
    }

    /// Makes changes in memory.
    fn write<'c>(&self, all: impl IntoIterator<Item = &'c (PathBuf, Range<usize>, String)>) {
        let mut changes: BTreeMap<&PathBuf, Vec<(&Range<usize>, &str)>> = BTreeMap::new();
        for (file, range, text) in all {
            changes.entry(file).or_default().push((range, text));
        }
        for (file, mut changes) in changes {
            let Some((name, text)) = self.text_of(file) else { continue };
            changes.sort_by_key(|(range, _)| std::cmp::Reverse((range.start, range.end)));
            let mut new = text.clone();
            for (range, text) in changes {
                new.replace_range(range.clone(), text);
            }
            let mut texts = self.files.texts.borrow_mut();
            texts.entry(file.clone()).or_insert(NewText { name, old: text, new: String::new() }).new = new;
        }
    }

    /// The name and the current text of a file.
    fn text_of(&self, file: &Path) -> Option<(String, String)> {
        let mut sources = self.compiled.iter().flat_map(|compiled| compiled.sources.iter());
        let source = sources.find(|source| self.files.files.file(Path::new(&source.name)) == file)?;
        Some((source.name.clone(), source.text.clone()))
    }

    /// Keeps the result of some fixes.
    fn keep(&mut self, chosen: &[Candidate], after: Vec<Compiled>) {
        let mut findings: BTreeMap<usize, Diagnostics> = BTreeMap::new();
        for (spec, at) in chosen.iter().map(|candidate| candidate.findings[0]) {
            let finding = self.compiled[spec].findings.iter().nth(at).cloned();
            findings.entry(spec).or_default().extend(finding);
        }
        for (spec, findings) in findings {
            let compiled = &self.compiled[spec];
            let (sources, secrets) = (compiled.sources.clone(), compiled.secrets());
            self.fixed.push(Fixed { findings, sources, secrets });
        }
        self.compiled = after;
    }
}

pub(super) fn kind(finding: &Diagnostic) -> Kind {
    (finding.rule, finding.title.clone())
}

/// Whether a text is a template, and no part of the spec itself.
pub(super) fn is_template(compiled: &Compiled, id: SourceId) -> bool {
    compiled.model.iter().flat_map(|model| &model.own.folder.files).any(|file| file.source == id)
}

fn kinds(specs: &[Compiled]) -> BTreeMap<Kind, usize> {
    let mut kinds = BTreeMap::new();
    for finding in specs.iter().flat_map(|compiled| compiled.findings.iter()) {
        *kinds.entry(kind(finding)).or_insert(0) += 1;
    }
    kinds
}

/// Whether the fixed findings are gone and there are no new ones.
fn only_fixed(before: &[Compiled], after: &[Compiled], chosen: &[Candidate]) -> bool {
    let mut left = kinds(before);
    for (spec, at) in chosen.iter().flat_map(|candidate| &candidate.findings) {
        let finding = before[*spec].findings.iter().nth(*at);
        if let Some(count) = finding.and_then(|finding| left.get_mut(&kind(finding))) {
            *count -= 1;
        }
    }
    kinds(after).iter().all(|(kind, count)| left.get(kind).is_some_and(|left| count <= left))
}

/// Whether there are fewer errors, or as many errors and fewer findings, and no new syntax errors. So two fixes cannot
/// undo each other forever.
fn fewer_findings(before: &[Compiled], after: &[Compiled], _: &[Candidate]) -> bool {
    let count = |specs: &[Compiled], counts: fn(&Diagnostic) -> bool| {
        let findings = specs.iter().flat_map(|compiled| compiled.findings.iter());
        findings.filter(|finding| counts(finding)).count()
    };
    let errors = |specs| count(specs, |finding| finding.level == Level::Error);
    let syntax = |specs| count(specs, |finding| finding.rule == builtin::SYNTAX);
    let weight = |specs| (errors(specs), count(specs, |_| true));
    weight(after) < weight(before) && syntax(after) <= syntax(before)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Example;

    const DAY: Date = Date { year: 2026, month: 1, day: 1 };

    struct Texts(BTreeMap<PathBuf, String>);

    impl ReadText for Texts {
        fn read(&self, path: &Path) -> Result<String, String> {
            self.0.get(path).cloned().ok_or_else(|| "no such file".to_owned())
        }

        fn list(&self, folder: &Path) -> Result<Vec<String>, String> {
            let below = self.0.keys().filter_map(|path| path.strip_prefix(folder).ok());
            let names: Vec<String> = below.map(|path| path.to_string_lossy().into_owned()).collect();
            if names.is_empty() { Err("no such folder".to_owned()) } else { Ok(names) }
        }
    }

    impl Files for Texts {}

    fn texts(list: &[(&str, &str)]) -> Texts {
        Texts(list.iter().map(|(path, text)| (PathBuf::from(path), (*text).to_owned())).collect())
    }

    /// Applies fixes to specs and writes them. Checks that a second run changes nothing.
    fn run(specs: &[&str], files: &mut Texts) -> Outcome {
        let specs: Vec<PathBuf> = specs.iter().map(PathBuf::from).collect();
        let apply = |files: &Texts| {
            let compiled = specs.iter().map(|path| {
                let mut compiled = compile(path, files, DAY);
                compiled.try_templates();
                compiled
            });
            apply_fixes(&specs, compiled.collect(), files, DAY)
        };
        let outcome = apply(files);
        for (path, text) in &outcome.texts {
            assert_eq!(files.0.get(path), Some(&text.old));
            files.0.insert(path.clone(), text.new.clone());
        }
        let again = apply(files);
        assert!(again.texts.is_empty() && again.fixed.is_empty(), "{again:#?}");
        assert_eq!(kinds(&again.compiled), kinds(&outcome.compiled));
        outcome
    }

    fn codes(outcome: &Outcome) -> Vec<&'static str> {
        outcome.compiled.iter().flat_map(|compiled| compiled.findings.iter()).map(|f| f.rule.name).collect()
    }

    fn of_example(example: &Example) -> Texts {
        let layers = example.layers.iter().map(|(path, text)| (path.as_str(), text.as_str()));
        texts(&layers.chain([("shop.toml", example.spec.as_str())]).collect::<Vec<_>>())
    }

    const HEAD: &str = "format = 1\nname = \"x\"\n[hosts]\na = { address = \"127.0.0.1\" }\n";

    #[test]
    fn an_example_with_a_certain_fix_has_no_finding_afterwards() {
        let mut seen = 0;
        for rule in Rule::offline() {
            let example = rule.failing();
            let mut files = of_example(&example);
            let sure = example
                .compile()
                .findings
                .iter()
                .any(|finding| finding.fix.as_ref().is_some_and(|fix| fix.certainty == Certainty::Sure));
            let outcome = run(&["shop.toml"], &mut files);
            if sure {
                seen += 1;
                assert!(codes(&outcome).is_empty(), "{}: {:#?}", rule.name, outcome.texts);
            } else {
                assert!(outcome.texts.is_empty(), "{}: {:#?}", rule.name, outcome.texts);
            }
        }
        assert!(seen >= 5, "only {seen} examples have a fix");
    }

    #[test]
    fn passing_examples_do_not_change() {
        for rule in Rule::offline() {
            assert!(run(&["shop.toml"], &mut of_example(&rule.passing())).texts.is_empty());
        }
    }

    #[test]
    fn later_rounds_fix_what_earlier_ones_revealed() {
        let spec = format!(
            "{HEAD}[redis.s] # odd\nversion='7.2'\ntopology = \"standalone\"\nhosts = \"a\" # one\n\
             [redis.s.config]\n  slave-priority=90   # low\n\"slave-read-only\" = true\nunset = [ 'maxmemory',\n  \"hz\" ]\n\
             [lints]\n# why\nunused-host = \"allow\" # gone\n"
        );
        let mut files = texts(&[("x.toml", &spec)]);
        let left = run(&["x.toml"], &mut files);
        assert_eq!(codes(&left), [""; 0]);
        let wanted = spec
            .replace("hosts = \"a\"", "hosts = [\"a\"]")
            .replace("slave-priority", "replica-priority")
            .replace("\"slave-read-only\"", "replica-read-only")
            .replace("unset = [ 'maxmemory',\n  \"hz\" ]\n", "")
            .replace("unused-host = \"allow\" # gone\n", "");
        assert_eq!(files.0[Path::new("x.toml")], wanted);
    }

    #[test]
    fn many_fixes_of_several_specs_are_all_applied() {
        let deployment = |at: usize| {
            format!(
                "[redis.s{at}]\nversion = \"7.2\"\ntopology = \"standalone\"\nport = {}\nhosts = \"a\"\n\
                 config = {{ slave-priority = 1, unset = [\"hz\"] }}\n",
                7000 + at
            )
        };
        let deployments: String = (0..30).map(deployment).collect();
        let spec = format!("{HEAD}{deployments}[lints]\nunused-host = \"allow\"\n");
        let mut files = texts(&[("x.toml", &spec), ("y.toml", &spec)]);
        let left = run(&["x.toml", "y.toml"], &mut files);
        assert_eq!(codes(&left), [""; 0]);
        let fixed: usize = left.fixed.iter().map(|fixed| fixed.findings.iter().count()).sum();
        assert_eq!(fixed, 2 * (30 * 3 + 1));
    }

    #[test]
    fn a_missing_key_with_one_possible_value_is_added_after_the_first_key() {
        let spec = "# The shop's.\r\n\"name\"= 'x' # so\r\n[hosts]\r\na = { address = \"127.0.0.1\" }\r\n\
                    [redis.s]\r\nversion = \"7.2\"\r\ntopology = \"standalone\"\r\nhosts = [\"a\"]\r\n";
        let mut files = texts(&[("x.toml", spec)]);
        assert_eq!(codes(&run(&["x.toml"], &mut files)), [""; 0]);
        assert_eq!(files.0[Path::new("x.toml")], spec.replace("# so\r\n", "# so\r\nformat = 1\r\n"));
        // Nobody can guess the name of the fleet, and without a key on a line of its own there is no place to add one.
        for left in [
            spec.replace("\"name\"= 'x' # so\r\n", ""),
            spec.replace("\"name\"= 'x' # so\r\n", "a.b = 1\r\n"),
        ] {
            let mut files = texts(&[("x.toml", &left)]);
            assert!(run(&["x.toml"], &mut files).texts.is_empty());
        }
        let mut files = texts(&[("x.json", "{\n\t\"name\": \"x\", \"hosts\": {}\n}\n")]);
        run(&["x.json"], &mut files);
        assert_eq!(
            files.0[Path::new("x.json")],
            "{\n\t\"name\": \"x\",\n\t\"format\": 1, \"hosts\": {}\n}\n"
        );
    }

    #[test]
    fn a_setting_without_effect_is_removed_unless_it_was_meant_for_something() {
        let head =
            format!("{HEAD}[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n");
        let with = |config: &str| texts(&[("x.toml", &format!("{head}[redis.s.config]\n{config}"))]);
        let mut files = with("cluster-node-timeout = 5000 # once a cluster\nhz = 20\n");
        assert_eq!(codes(&run(&["x.toml"], &mut files)), [""; 0]);
        assert_eq!(files.0, with("hz = 20\n").0);
        let mut files = with("cluster-replica-no-failover = true\n");
        assert!(
            run(&["x.toml"], &mut files).texts.is_empty(),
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
        let mut files = texts(&[("x.toml", &spec)]);
        let left = run(&["x.toml"], &mut files);
        assert_eq!(codes(&left), ["renamed-directive"]);
        let text = &files.0[Path::new("x.toml")];
        assert!(
            text.contains("replica-priority = 1\nreplica-read-only = false") && text.contains("masterauth")
        );
    }

    #[test]
    fn a_shared_layer_stays_right_for_all_specs_of_the_run() {
        let base = "{\n  \"format\": 1,\n  \"hosts\": {\"a\": {\"address\": \"127.0.0.1\"}},\n  \"profiles\": {\"p\": \
                    {\"config\": {\n    \"masterauth\": {\"env\": \"P\"},\n    \"slave-priority\": 1\n  }}}\n}\n";
        let of = |engine: &str| {
            format!(
                "extends = [\"base.json\"]\nname = \"x\"\n[{engine}.s]\nversion = \"8.0\"\ntopology = \"standalone\"\n\
                 hosts = [\"a\"]\nprofiles = [\"p\"]\n"
            )
        };
        let (redis, valkey) = (of("redis"), of("valkey"));
        let list = [("r.toml", redis.as_str()), ("v.toml", valkey.as_str()), ("base.json", base)];
        let mut files = texts(&list);
        assert_eq!(codes(&run(&["r.toml", "v.toml"], &mut files)), ["renamed-directive"]);
        let wanted = base.replace("slave-priority", "replica-priority");
        assert_eq!(files.0[Path::new("base.json")], wanted);
        let mut files = texts(&list);
        assert_eq!(codes(&run(&["v.toml"], &mut files)), [""; 0]);
        assert_eq!(files.0[Path::new("base.json")], wanted.replace("masterauth", "primaryauth"));
    }

    #[test]
    fn nothing_is_removed_from_a_layer() {
        let base = format!("{HEAD}[redis.s.config]\nunset = [\"maxmemory\"]\n");
        let spec = "extends = [\"base.toml\"]\n[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n";
        let mut files = texts(&[("x.toml", spec), ("base.toml", &base)]);
        assert_eq!(codes(&run(&["x.toml"], &mut files)), ["unset-without-effect"]);
    }

    #[test]
    fn hyphens_and_underscores_are_corrected() {
        let spec = format!(
            "{HEAD}[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\ndata_dir = \"/srv/s\"\n\
             config.maxmemory_policy = \"noeviction\"\n[memcached.m]\nversion = \"1.6\"\nhosts = [\"a\"]\n\
             config.hot-lru-pct = 25\n"
        );
        let mut files = texts(&[("x.toml", &spec)]);
        assert_eq!(codes(&run(&["x.toml"], &mut files)), [""; 0]);
        let wanted = spec.replace("data_dir", "data-dir").replace("maxmemory_policy", "maxmemory-policy");
        assert_eq!(files.0[Path::new("x.toml")], wanted.replace("hot-lru-pct", "hot_lru_pct"));
    }

    #[test]
    fn secrets_and_guesses_are_not_changed() {
        let spec = format!(
            "{HEAD}[redis.s]\nversion = \"7.2\"\ntopology = \"standalone\"\nhosts = [\"a\"]\n\
             [redis.s.config]\nmaxmemory-polcy = \"noeviction\"\nmasterauth = \"hunter2\"\n\
             [redis.s.users.app]\npasswords = \"hunter2\"\nrules = \"+@read\"\n"
        );
        let mut files = texts(&[("x.toml", &spec)]);
        let left = run(&["x.toml"], &mut files);
        assert!(left.texts.is_empty(), "{:#?}", left.texts);
        assert!(codes(&left).contains(&"unknown-directive"));
    }
}
