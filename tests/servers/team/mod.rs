//! Runs the GitHub and GitLab CI jobs of `examples/team`, with the commands taken from their YAML files. forge.py fakes
//! the API for pull request comments.
//!
//! A [`Team`] is a git repository with a copy of that example. `Team::run` takes a shell script and the exit code
//! that it must have.

use cachewright_test_servers::files::repo_path;
use serde_json::Value;

use crate::support::team::Team;

/// The service that hosts the repository and runs its CI.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Forge {
    GitHub,
    GitLab,
    /// GitLab with merged results pipelines.
    MergedResults,
}

/// Where a pull request comes from. The job for a fork gets no token, and so cannot comment.
#[derive(Clone, Copy, PartialEq)]
enum Origin {
    SameRepository,
    Fork,
}

fn read_yaml(path: &str) -> Value {
    let text = std::fs::read_to_string(repo_path("examples/team").join(path)).unwrap();
    serde_yaml_ng::from_str(&text).unwrap()
}

fn list(value: &Value) -> Vec<Value> {
    value.as_array().unwrap().clone()
}

impl Forge {
    /// The script of a job. For a fork, GitHub skips the one step with a condition.
    fn script(self, job: &str, origin: Origin) -> String {
        let lines = match self {
            Forge::GitHub => {
                let workflow = if job == "review" { "pull-request" } else { job };
                let file = read_yaml(&format!(".github/workflows/{workflow}.yml"));
                let mut steps = list(&file["jobs"][job]["steps"]);
                if origin == Origin::Fork {
                    steps.retain(|step| step["if"].is_null());
                }
                steps.iter().map(|step| step["run"].clone()).collect()
            }
            Forge::GitLab | Forge::MergedResults => {
                let file = read_yaml(".gitlab-ci.yml");
                [list(&file["default"]["before_script"]), list(&file[job]["script"])].concat()
            }
        };
        lines.iter().filter_map(Value::as_str).collect::<Vec<_>>().join("\n")
    }

    /// Makes the shallow clone `~/ci` of the current branch as a runner does, with its variables.
    fn checkout(self) -> &'static str {
        match self {
            Forge::GitHub => {
                "git checkout -qB merge main; git merge -q --no-ff --no-edit topic; git checkout -q topic
                git clone -q --depth=2 --branch=merge file://$PWD ~/ci
                export RUNNER_TEMP=~ GITHUB_PATH=~/path GITHUB_STEP_SUMMARY=~/ci/diff.md GITHUB_REPOSITORY=team/caches PULL_REQUEST=7"
            }
            Forge::GitLab => {
                "umask 0; git clone -q --depth=1 file://$PWD ~/ci
                export GITLAB_CI=true CI_MERGE_REQUEST_PROJECT_ID=5 CI_MERGE_REQUEST_IID=7
                export CI_MERGE_REQUEST_DIFF_BASE_SHA=$(git merge-base main topic) CI_MERGE_REQUEST_TARGET_BRANCH_SHA="
            }
            // Source: the predefined variables of GitLab.
            Forge::MergedResults => {
                "git checkout -qB merge main; git merge -q --no-ff --no-edit topic; git checkout -q topic
                git clone -q --depth=1 --branch=merge file://$PWD ~/ci
                export GITLAB_CI=true CI_MERGE_REQUEST_PROJECT_ID=5 CI_MERGE_REQUEST_IID=7
                export CI_MERGE_REQUEST_DIFF_BASE_SHA=$(git merge-base main topic) CI_MERGE_REQUEST_TARGET_BRANCH_SHA=$(git rev-parse main)"
            }
        }
    }

    /// Commits the result of the shell command `edit`, runs the job for the pull request, and returns the report. The
    /// job must exit with `exit_code`.
    #[track_caller]
    fn review(self, team: &Team, edit: &str, origin: Origin, exit_code: i32) -> String {
        team.write("../job.sh", &self.script("review", origin));
        team.write("../forge.py", include_str!("forge.py"));
        let token = if origin == Origin::Fork { "" } else { "COMMENT_TOKEN=token" };
        team.run(&format!("{edit}; git commit -qam edit; rm -rf ~/ci"), 0);
        team.run(
            &format!("{}\ncd ~/ci; {token} python3 ~/forge.py bash -e ~/job.sh", self.checkout()),
            exit_code,
        );
        team.run("cat ~/ci/diff.md", 0)
    }
}

#[test]
#[ignore = "needs tools: run scripts/test"]
fn a_pull_request_has_one_comment_that_stays_up_to_date() {
    for forge in [Forge::GitHub, Forge::GitLab, Forge::MergedResults] {
        let team = Team::new();
        // What the target branch has gained since is not part of the pull request.
        team.run(
            "git branch topic; sed -i s/128mb/256mb/ dev.toml; git commit -qam other; git checkout -q topic",
            0,
        );

        let report = forge.review(&team, "sed -i s/4gb/2gb/ prod.toml", Origin::SameRepository, 0);
        assert!(report.starts_with("### Risks") && !report.contains("dev.toml"), "{report}");
        // An error of `check` fails the job.
        forge.review(&team, "sed -i s/2gb/2gx/ prod.toml", Origin::SameRepository, 1);
        let report = forge.review(&team, "sed -i s/2gx/5gb/ prod.toml", Origin::SameRepository, 0);
        assert!(report.contains("4gb → 5gb") && !report.contains("staging.toml"), "{report}");
        let fork_report = forge.review(&team, "sed -i s/5gb/6gb/ prod.toml", Origin::Fork, 0);
        assert!(fork_report.contains("4gb → 6gb"));

        // forge.py starts with two unrelated comments. The first job has added one, the next two have updated it, and
        // the fork's job has left it alone.
        let comments: Vec<Value> = serde_json::from_str(&team.run("cat ~/comments.json", 0)).unwrap();
        assert_eq!(comments.len(), 3, "{forge:?}");
        assert_eq!(comments[2]["body"], format!("<!-- cachewright diff -->\n{report}"));
    }
}

/// Runs the scheduled drift job of both forges, and expects this exit code.
fn run_drift_jobs(team: &Team, environment: &str, exit_code: i32) {
    for forge in [Forge::GitHub, Forge::GitLab] {
        // The example's hosts do not exist, so add `--local` to each command.
        let setup = format!(
            "cachewright() {{ command cachewright \"$@\" --local; }}; cd ~/ci; touch ~/secrets
            export ENVIRONMENT={environment} RUNNER_TEMP=~ GITHUB_PATH=~/path CACHE_SECRETS= CACHEWRIGHT_SECRETS=~/secrets"
        );
        team.run(&format!("{setup}\n{}", forge.script("drift", Origin::SameRepository)), exit_code);
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_scheduled_job_finds_drift_and_environments_of_one_name_stay_apart() {
    let team = Team::new();
    // Give dev.toml the same `name` as prod.toml. Stopping one environment must not stop the other.
    team.run(
        "sed -i s/shop-dev/shop/ dev.toml; git commit -qam name; git clone -q --depth=1 file://$PWD ~/ci",
        0,
    );
    team.run("cd ~/ci; cachewright up dev.toml; cachewright up prod.toml", 0);
    run_drift_jobs(&team, "dev", 0);
    assert!(team.run("cd ~/ci; cachewright down dev.toml", 0).starts_with("stopped 1 server,"));
    run_drift_jobs(&team, "prod", 0);
    // The spec no longer matches the servers.
    team.run("sed -i s/volatile-lru/volatile-lfu/ ~/ci/base.toml", 0);
    run_drift_jobs(&team, "prod", 1);
    assert!(team.run("cachewright down ~/ci/prod.toml", 0).starts_with("stopped 6 servers"));
}
