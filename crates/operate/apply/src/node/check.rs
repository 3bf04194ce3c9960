//! Checks that a node can start on its host, without installing anything.

use cachewright_render::{required_dirs, required_files};

use super::secrets_file::SECRETS_FILE;
use super::{DeclaredNode, PRIVATE_MODE};
use crate::host::{Host, HostError, HostFile};

/// Prints what the service's user lacks. Arguments: directories to write to, `--`, and files to read.
///
/// Root must not create a directory where that user could put a link.
const CHECK_PATHS: &str = r#"for path; do
    case $path in
        --) is_file=yes ;;
        *) if [ -n "${is_file-}" ]; then { true <"$path"; } 2>/dev/null || echo "$(id -un) cannot read $path"
           elif [ ! -e "$path" ]; then
               parent=$path creator="install -d -m 750 -o $(id -un) -g $(id -gn)"
               until [ -e "${parent:-/}" ]; do parent=${parent%/*}; done
               [ ! -O "${parent:-/}" ] && [ ! -w "${parent:-/}" ] || creator="-u $(id -un) mkdir -p -m 750"
               echo "$(id -un) cannot write to the directory $path: create it with \`sudo $creator '$(echo "$path" | sed "s/'/'\\\\''/g")'\`"
           else [ -d "$path" ] && [ -w "$path" ] || echo "$(id -un) cannot write to the directory $path"; fi ;;
    esac
done"#;

/// In Red Hat's policy (fedora-selinux/selinux-policy, branch c9s, October 2024), start.sh and a server with
/// `NoNewPrivileges=` stay in the domain `init_t`, which cannot open their data files. memcached may enter its own domain.
const SELINUX_PROBLEM: &str = "SELinux is enforcing, and Red Hat's policy does not let the units of cachewright open a \
    server's data: set `platform = \"files\"`, and run those files with the package's own unit (see `cachewright explain \
    files#selinux`)";

impl DeclaredNode<'_> {
    /// What the host lacks: a user, the right binary, a directory, a file.
    pub(crate) fn check_host(&self, host: &dyn Host) -> Result<Vec<String>, HostError> {
        if !self.node.deployment.is_memcached() && host.enforces_selinux()? {
            return Ok(vec![SELINUX_PROBLEM.to_owned()]);
        }
        let wanted = self.node.target().release();
        let files = required_files(&self.node);
        let dirs = required_dirs(&self.node);
        let paths = dirs.iter().map(String::as_str).chain(["--"]).chain(files.iter().map(String::as_str));
        let args: Vec<&str> = ["sh", "-c", CHECK_PATHS, "sh"].into_iter().chain(paths).collect();
        let mut problems: Vec<String> = match host.run(self.service(), &args) {
            Ok(text) => text.lines().map(str::to_owned).collect(),
            Err(HostError::Failed(error)) => {
                return Ok(vec![format!(
                    "{error}: install the {} package, or set `service.user`",
                    wanted.engine
                )]);
            }
            Err(error) => return Err(error),
        };
        match host.check_install_dir(&self.layout.install_dir) {
            Err(HostError::Failed(reason)) => {
                problems.push(format!("{reason}: choose another `install-dir`"));
            }
            result => result?,
        }
        match &self.binary {
            Some(Err(error)) => problems.push(format!("{error}: install {wanted}, or set `service.binary`")),
            Some(Ok(found))
                if found.engine != wanted.engine || !wanted.versions.contains(found.versions.first) =>
            {
                problems.push(format!("{} is {found}, but the spec has {wanted}: correct `version`, install that version, or set `service.binary`", self.service().binary));
            }
            _ => {}
        }
        Ok(problems)
    }

    /// Runs `start.sh --check` with the new files and secrets, without installing them. `seed` is as for [`Self::seed`].
    pub(crate) fn check_start(&self, host: &dyn Host, seed: Option<&str>) -> Result<(), HostError> {
        self.run_check(host, seed, self.secrets.complete_file(), &["sh"], &[])
    }

    /// Like [`Self::check_start`], for a plan that is not approved yet. The host gets no secret, and no program that the
    /// spec names runs as root.
    pub(crate) fn preview_start(&self, host: &dyn Host, seed: Option<&str>) -> Result<(), HostError> {
        // Without a client, the script does not log in to other nodes. In a check, their answers only make notes.
        let shell = ["CACHE_CLI=none", "sh"];
        // Given a program as an argument, the script runs that instead of the unit's binary.
        let program: &[&str] = if host.is_root(self.service())? { &["true"] } else { &[] };
        self.run_check(host, seed, self.secrets.placeholder_file(), &shell, program)
    }

    /// Writes the new files, the secrets and the seed to a temporary directory, and runs
    /// `env SHELL start.sh --check PROGRAM` there. `shell` may start with more variables for `env`.
    fn run_check(
        &self,
        host: &dyn Host,
        seed: Option<&str>,
        secrets_file: Vec<u8>,
        shell: &[&str],
        program: &[&str],
    ) -> Result<(), HostError> {
        // Only memcached has no data directory.
        if self.layout.data_dir.is_none() {
            return Ok(());
        }
        let dir = host.run(self.service(), &["mktemp", "-d"])?;
        let secrets_file =
            HostFile { path: format!("{dir}/{SECRETS_FILE}"), mode: PRIVATE_MODE, bytes: secrets_file };
        let seed_file = HostFile {
            path: format!("{dir}/adopted.conf"),
            mode: PRIVATE_MODE,
            bytes: seed.unwrap_or_default().into(),
        };
        let secrets = format!("CACHEWRIGHT_SECRETS={}", secrets_file.path);
        let adopt =
            format!("CACHEWRIGHT_ADOPT={}", if seed.is_some() { seed_file.path.as_str() } else { "" });
        let script = format!("{dir}/start.sh");
        let command = [&["env", &secrets, &adopt], shell, &[&script, "--check"], program].concat();
        let files: Vec<HostFile> = self.files_in(&dir).chain([secrets_file, seed_file]).collect();

        let checked =
            host.write_private(self.service(), &files).and_then(|()| host.run(self.service(), &command));
        // Also after a failed check, because the directory holds secrets.
        host.run(self.service(), &["rm", "-rf", &dir])?;

        // The last line has the reason. Show it with the real directory instead of the temporary one.
        checked.map(drop).map_err(|error| match error {
            HostError::Failed(text) => {
                let last = text.lines().last().unwrap_or_default().trim_start_matches(&format!("{script}: "));
                HostError::Failed(last.replace(&dir, &self.layout.install_dir))
            }
            other => other,
        })
    }
}
