//! Builds the model of one existing server.

use std::sync::Arc;

use cachewright_diagnostic::{Diagnostic, Diagnostics, Fact, Facts, Sources, builtin};
use cachewright_model::spec::{Layers, Spec};
use cachewright_model::{Model, Origin, Setting, SettingValue, spec};
use cachewright_servers::catalog;
use cachewright_servers::catalog::{Build, Engine, Feature, Modules, Release, Target};
use cachewright_servers::value::validate_directive;

use super::server::ServerCheck;
use crate::{ConfigKind, ImportedSecrets};

pub(super) struct Lowered {
    pub model: Option<Model>,
    /// What is wrong with single settings.
    pub diagnostics: Diagnostics,
}

impl ServerCheck<'_> {
    pub(super) fn target(&self, Release { engine, versions }: Release) -> Target {
        let loads_module = self.server.lines().any(|(_, line)| line.has_name("loadmodule"));
        let may_have_modules = self.server.has_modules || self.is_unknown("loadmodule");
        // Redis 8 offers every unknown directive to its modules, so allowing any module would hide all typos.
        let bundles_modules = engine == Engine::Redis && versions.first.major >= 8;
        let modules = if loads_module || (may_have_modules && !bundles_modules) {
            Modules::ANY
        } else if may_have_modules {
            [Feature::Search, Feature::Json, Feature::Timeseries, Feature::Bloom]
                .into_iter()
                .fold(Modules::NONE, Modules::with)
        } else {
            Modules::NONE
        };
        Target::new(engine, versions, Build { tls: true, defrag: true, systemd: true, modules })
    }

    /// Reads the server as one of this kind. A sentinel's users are only in its model as a [`ConfigKind::Server`].
    pub(super) fn lower(&self, kind: ConfigKind, target: &Target) -> Lowered {
        let mut secrets = ImportedSecrets::default();
        let (root, syntax_errors) = crate::single_server_spec(self.server, kind, target, &mut secrets);
        let layers = Layers {
            sources: self.sources.clone(),
            root,
            main_file_span: Some(self.server.start_span()),
            is_imported: true,
            ..Layers::default()
        };
        let mut diagnostics = Diagnostics::default();
        let model = spec::decode(&layers, &mut diagnostics).map(|mut spec| {
            set_versions(&mut spec, target);
            let mut model = cachewright_model::lower(&spec, &layers, &mut diagnostics);
            model.runtime.clone_from(&self.server.runtime);
            if let ([deployment], Some(setting)) = (model.deployments.as_mut_slice(), self.replicaof(target))
                && deployment.is_server()
            {
                deployment.invalid_settings.remove(&setting.name);
                Arc::make_mut(&mut deployment.shared_settings).set(setting);
            }
            model
        });
        // The other findings are about the spec that we generated, which the user never sees.
        diagnostics.retain_mut(|diagnostic| {
            diagnostic.rule.applies(Facts::of(&[Fact::Lines, Fact::Settings, Fact::Version]))
        });
        diagnostics.extend(
            syntax_errors
                .into_iter()
                .map(|(span, error)| Diagnostic::new(builtin::SYNTAX, span, error.to_string())),
        );
        Lowered { model, diagnostics }
    }

    /// A spec cannot set `replicaof`, so lowering leaves it out.
    fn replicaof(&self, target: &Target) -> Option<Setting> {
        let directive = catalog::directive(target, "replicaof")?;
        let (source, line) = self.server.last_line(&["replicaof", "slaveof"])?;
        let args: Vec<&[u8]> = line.args.iter().map(|arg| arg.value.as_slice()).collect();
        Some(Setting {
            name: directive.name.to_owned(),
            directive: Some(directive),
            value: SettingValue::Value(validate_directive(directive, &args, target).value()?.clone()),
            origin: Origin::Deployment(Sources::span(source, line.span().range())),
            value_span: None,
            overridden: Vec::new(),
        })
    }
}

/// A spec has no syntax for the newest patches of a minor version.
fn set_versions(spec: &mut Spec, target: &Target) {
    let servers = spec.redis.iter_mut().chain(spec.valkey.iter_mut()).map(|record| &mut record.value.version);
    let sentinels = spec.sentinels.iter_mut().map(|record| &mut record.value.version);
    let memcached = spec.memcached.iter_mut().map(|record| &mut record.value.version);
    for version in servers.chain(sentinels).chain(memcached).flatten() {
        version.value = target.versions;
    }
}
