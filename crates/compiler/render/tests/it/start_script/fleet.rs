//! Applies operations to a primary and its replica, and tracks their expected state.
//!
//! A *roll-out* installs newly rendered files. At the next start, start.sh rebuilds the server's working files from
//! them if the files or the secrets have changed. Otherwise the server keeps what it has saved. Each restart checks
//! that.

use std::collections::BTreeMap;

use cachewright_test_servers::fleet::wait_for_replica;
use cachewright_test_servers::running_server::RunningServer;

use super::operation::Operation;
use super::testbed::{AuthMode, SpecState, Testbed};
use super::verify::{self, Users};

/// The expected state of a server after its next start.
#[derive(Debug, Clone)]
enum Expected<T> {
    /// The state that the rendered files describe.
    Rendered,
    /// The state that the server saved with `CONFIG REWRITE` or `ACL SAVE`.
    Kept(T),
}

/// The expected state of one server.
struct ExpectedNode {
    /// The variant of the spec and the password generation that its working files were made from.
    built_from: (SpecState, u32),
    settings: Expected<BTreeMap<String, String>>,
    users: Expected<Users>,
}

/// A running primary and replica, with the state that each should have.
pub(crate) struct Fleet<'s> {
    testbed: &'s mut Testbed,
    /// The variant of the spec that is installed on the host.
    state: SpecState,
    /// How many times the passwords on the host have been rotated.
    password_generation: u32,
    /// The index of the primary.
    primary: usize,
    nodes: Vec<(RunningServer, ExpectedNode)>,
}

type Outcome = Result<(), String>;

impl<'s> Fleet<'s> {
    /// Clears the host, installs the initial spec, and starts both servers.
    pub(crate) fn new(testbed: &'s mut Testbed) -> Result<Self, String> {
        let state = SpecState::FIRST;
        let generation = 0;
        let server = testbed.server;
        testbed.clear();
        testbed.install(state);
        testbed.install_secrets(generation);
        let mut fleet =
            Fleet { testbed, state, password_generation: generation, primary: 0, nodes: Vec::new() };
        for index in 0..2 {
            let socket = std::net::SocketAddrV4::new(
                std::net::Ipv4Addr::LOCALHOST,
                fleet.testbed.ports[index].number(),
            );
            let launch = server
                .launch()
                .via_script(fleet.testbed.rendered_dir(index).join("start.sh"))
                .listening_at(socket);
            let (user, password) = fleet.login();
            let instance = launch.login(user, &password).try_start().map_err(|failure| failure.output)?;
            let expected = ExpectedNode {
                built_from: (state, generation),
                settings: Expected::Rendered,
                users: Expected::Rendered,
            };
            fleet.nodes.push((instance, expected));
        }
        fleet.verify()?;
        Ok(fleet)
    }

    /// The login of the test, with the password on the host.
    fn login(&self) -> (Option<&'static str>, String) {
        match self.testbed.auth {
            AuthMode::Users => {
                (Some("admin"), self.testbed.secret("ADMIN_PASSWORD", self.password_generation))
            }
            AuthMode::Password => (None, self.testbed.secret("REPLICA_PASSWORD", self.password_generation)),
        }
    }

    /// Runs these operations, then rolls out a last change with new passwords, and checks for leftovers.
    pub(crate) fn run(&mut self, operations: &[Operation]) -> Outcome {
        for (done, operation) in operations.iter().enumerate() {
            self.apply(*operation).map_err(|reason| format!("at operation {}: {reason}", done + 1))?;
        }
        self.roll_out_changed();
        for (_, expected) in &self.nodes {
            assert_ne!(expected.built_from.0, self.state, "the last roll-out changes nothing");
        }
        self.rotate_passwords().map_err(|reason| format!("at the last roll-out: {reason}"))?;
        for (index, (instance, _)) in self.nodes.iter().enumerate() {
            verify::passwords(self.testbed, instance, self.password_generation)?;
            verify::file_modes(self.testbed, index)?;
        }
        // Only the long random sequences wait for replication, and not the many pairs and triples.
        if operations.len() > 3 {
            wait_for_replica(&self.nodes[1 - self.primary].0);
        }
        Ok(())
    }

    fn apply(&mut self, operation: Operation) -> Outcome {
        match operation {
            Operation::ConfigSet => {
                self.run_on_all(&["CONFIG", "SET", "maxmemory", "77mb"]);
                self.run_on_all(&["CONFIG", "SET", "hz", "33"]);
                self.run_on_all(&["CONFIG", "SET", "save", "60 3"]);
            }
            Operation::ConfigRewrite => self.rewrite(),
            Operation::Failover => self.fail_over(),
            Operation::Restart => return self.restart(),
            Operation::ChangedRollOut => self.roll_out_changed(),
            Operation::UnchangedRollOut => {
                self.testbed.install(self.state);
                return self.restart();
            }
            Operation::PasswordRotated => return self.rotate_passwords(),
            Operation::DirectiveChanged => {
                self.state.maxmemory_changed = !self.state.maxmemory_changed;
                self.testbed.install(self.state);
                return self.restart();
            }
            Operation::DirectiveDropped => {
                self.state.directives_removed = !self.state.directives_removed;
                self.testbed.install(self.state);
                return self.restart();
            }
            Operation::AclSave => self.save_users(),
        }
        Ok(())
    }

    fn roll_out_changed(&mut self) {
        self.state = self.state.next_revision();
        self.testbed.install(self.state);
    }

    fn run_on_all(&self, command: &[&str]) {
        for (instance, _) in &self.nodes {
            instance.command(command);
        }
    }

    fn rewrite(&mut self) {
        self.run_on_all(&["CONFIG", "REWRITE"]);
        for (instance, expected) in &mut self.nodes {
            expected.settings = Expected::Kept(instance.config_get_all());
        }
    }

    fn fail_over(&mut self) {
        let next = 1 - self.primary;
        let port = self.testbed.ports[next].number().to_string();
        self.nodes[next].0.command(&["REPLICAOF", "NO", "ONE"]);
        self.nodes[self.primary].0.command(&["REPLICAOF", "127.0.0.1", &port]);
        self.primary = next;
        self.rewrite();
    }

    /// Without an ACL file, CONFIG REWRITE saves the users.
    fn save_users(&mut self) {
        self.run_on_all(&["ACL", "SETUSER", "app", "on", "+set"]);
        self.run_on_all(&["ACL", "SETUSER", "extra", "on", ">x", "~*", "+get"]);
        if self.testbed.auth == AuthMode::Password {
            return;
        }
        self.run_on_all(&["ACL", "SAVE"]);
        for (instance, expected) in &mut self.nodes {
            expected.users = Expected::Kept(verify::users(instance));
        }
    }

    fn rotate_passwords(&mut self) -> Outcome {
        self.password_generation += 1;
        self.testbed.install_secrets(self.password_generation);
        self.restart()
    }

    /// Crashes both servers, updates what is expected of them, starts them and verifies them.
    fn restart(&mut self) -> Outcome {
        let (user, password) = self.login();
        for (instance, expected) in &mut self.nodes {
            instance.crash();
            // Any change discards the saved settings. The variants of the spec all have the same users, so only new
            // passwords discard the saved users.
            if expected.built_from != (self.state, self.password_generation) {
                expected.settings = Expected::Rendered;
            }
            if expected.built_from.1 != self.password_generation {
                expected.users = Expected::Rendered;
            }
            expected.built_from = (self.state, self.password_generation);
            instance.set_login(user, &password);
        }
        for (instance, _) in &mut self.nodes {
            instance.try_start_again()?;
        }
        self.verify()
    }

    /// Checks that each server has its expected state and role.
    fn verify(&self) -> Outcome {
        for (index, (instance, expected)) in self.nodes.iter().enumerate() {
            let primary_port = (index != self.primary).then(|| self.testbed.ports[self.primary].number());
            verify::role(instance, primary_port)?;
            let settings = match &expected.settings {
                Expected::Rendered => {
                    verify::first_start_state(self.testbed, self.state, self.password_generation, index)
                        .settings
                }
                Expected::Kept(settings) => settings.clone(),
            };
            verify::same_settings(&settings, &instance.config_get_all())?;
            let users = match &expected.users {
                Expected::Rendered => {
                    verify::first_start_state(self.testbed, self.state, self.password_generation, index).users
                }
                Expected::Kept(users) => users.clone(),
            };
            // Users without an ACL file are in the working file, and survive a rewrite.
            let users_in_working_file =
                self.testbed.auth == AuthMode::Password && matches!(expected.settings, Expected::Kept(_));
            if !users_in_working_file && users != verify::users(instance) {
                return Err(format!("users: {:?} instead of {users:?}", verify::users(instance)));
            }
        }
        Ok(())
    }
}
