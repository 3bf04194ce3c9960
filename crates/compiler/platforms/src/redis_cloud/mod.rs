//! Redis Cloud, through its REST API. Its versions and parameters are in `schemas/redis-cloud.toml`.

mod account;
mod limits;
mod read;
mod requests;

use cachewright_diagnostic::Diagnostic;
use cachewright_model::spec::Platform;
use cachewright_model::{AnyNode, Deployment, Model, Property};
use cachewright_render::{Artifact, Renderer};
use cachewright_servers::catalog::managed::ManagedService;

use self::requests::CLOUD_DIR;
use crate::backend::{Backend, Cost, row, table};
use crate::managed;
use crate::reader::CacheApi;

const NAME: &str = "redis-cloud";

fn platform() -> Platform {
    row(NAME)
}

fn service() -> &'static ManagedService {
    table(NAME)
}

pub(crate) struct RedisCloud;

impl Backend for RedisCloud {
    fn platform(&self) -> Platform {
        platform()
    }

    fn render(&self, renderer: &mut Renderer<'_>, deployments: &[&Deployment]) {
        requests::emit(renderer, deployments);
    }

    fn check(&self, model: &Model, deployment: &Deployment) -> Vec<Diagnostic> {
        managed::check(model, deployment, &limits::USERS, |_| limits::check(model, deployment))
    }

    fn commands(&self, _: &Model, _: &[AnyNode<'_>], _: &[Artifact]) -> Vec<String> {
        vec![
            format!("# Send the bodies in out/{CLOUD_DIR} to the REST API:"),
            "cachewright explain platforms#redis-cloud".to_owned(),
        ]
    }

    fn cost(&self, property: Property, old: &Deployment, new: &Deployment) -> Cost {
        let Cost::InPlace { how, note } = managed::cost(property, old, new) else { return Cost::NewCache };
        let details = old.spec.managed.as_ref();
        match property {
            // A first ID only records where the database is. Another ID is another database.
            Property::Subscription if details.is_some_and(|details| details.subscription.is_some()) => {
                Cost::NewCache
            }
            Property::Database if details.is_some_and(|details| details.database.is_some()) => Cost::NewCache,
            Property::Version => Cost::InPlace { how: "a separate upgrade request", note },
            _ => Cost::InPlace { how, note },
        }
    }

    fn api(&self) -> Option<&'static dyn CacheApi> {
        Some(&read::Databases)
    }
}
