//! Redis Enterprise. `resource` writes and reads the operator's `RedisEnterpriseDatabase`, and `api` reads the same
//! databases from a cluster. Its versions and parameters are in `schemas/redis-enterprise.toml`.

mod api;
mod database;
mod limits;
mod resource;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Deployment, Model, Property};
use cachewright_render::{Artifact, Renderer, Template};
use cachewright_servers::catalog::managed::ManagedService;

use crate::backend::{Backend, Cost, row, table};
use crate::managed;
use crate::reader::{CacheApi, CacheFiles};

/// Also the directory of its files.
const NAME: &str = "redis-enterprise";

fn platform() -> Platform {
    row(NAME)
}

fn service() -> &'static ManagedService {
    table(NAME)
}

pub(crate) struct RedisEnterprise;

impl Backend for RedisEnterprise {
    fn platform(&self) -> Platform {
        platform()
    }

    fn templates(&self) -> &'static [Template] {
        &[(resource::TEMPLATE, include_str!("../../../../../templates/redis-enterprise.yaml.j2"))]
    }

    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
        resource::emit(renderer, deployments);
    }

    fn check(&self, model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
        managed::check(model, deployment, &limits::USERS, |managed| limits::check(model, deployment, managed))
    }

    fn commands(&self, _: &Model, _: &[AnyNode<'_>], _: &[Artifact]) -> Vec<String> {
        vec![
            "# In the namespace of the cluster. For the passwords, see `cachewright explain platforms#redis-enterprise`:".to_owned(),
            format!("kubectl apply -f out/{NAME}"),
        ]
    }

    fn cost(&self, property: Property, old: &Deployment, new: &Deployment) -> Cost {
        // A database can only gain shards.
        if property == Property::Shards && new.primary_count() < old.primary_count() {
            return Cost::NewCache;
        }
        managed::cost(property, old, new)
    }

    fn files(&self) -> Option<&'static dyn CacheFiles> {
        Some(&resource::Resources)
    }

    fn api(&self) -> Option<&'static dyn CacheApi> {
        Some(&api::Databases)
    }
}
