//! Runs the commands of the CI jobs in `examples/team`, as the files have them.

use cachewright_test_servers::files::repo_path;
use cachewright_test_servers::tools::tool_path;
use serde_json::Value;

use crate::support::team::Team;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Forge {
    GitHub,
    GitLab,
}

impl Forge {
    /// The script of a job. For a fork, GitHub skips the one step with a condition.
    fn script(self, job: &str, is_fork: bool) -> String {
        let read = |path: &str| -> Value {
            serde_yaml_ng::from_str(&std::fs::read_to_string(repo_path("examples/team").join(path)).unwrap())
                .unwrap()
        };
        let list = |value: &Value| value.as_array().unwrap().clone();
        let lines = match self {
            Forge::GitHub => {
                let file = read(&format!(
                    ".github/workflows/{}.yml",
                    if job == "review" { "pull-request" } else { job }
                ));
                let steps = list(&file["jobs"][job]["steps"]).into_iter();
                steps
                    .filter(|step| !is_fork || step["if"].is_null())
                    .map(|step| step["run"].clone())
                    .collect()
            }
            Forge::GitLab => {
                let file = read(".gitlab-ci.yml");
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
                export CI_MERGE_REQUEST_DIFF_BASE_SHA=$(git merge-base main topic)"
            }
        }
    }

    /// Commits an edit, runs the job for its pull request, and returns the report.
    #[track_caller]
    fn review(self, team: &Team, edit: &str, is_fork: bool, exit_code: i32) -> String {
        team.write("../job.sh", &self.script("review", is_fork));
        team.write("../forge.py", include_str!("forge.py"));
        let token = if is_fork { "" } else { "COMMENT_TOKEN=token" };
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
    let render = "for env in dev staging prod; do cachewright render $env.toml -o rendered/$env; done";
    for forge in [Forge::GitHub, Forge::GitLab] {
        let team = Team::new();
        team.run(&format!("{render}; git add -A; git commit -qm render; git branch topic"), 0);
        // What the target branch has gained since is not part of the pull request.
        team.run(
            &format!(
                "sed -i s/128mb/256mb/ dev.toml; {render}; git commit -qam other; git checkout -q topic"
            ),
            0,
        );

        // It fails until the files are rendered.
        assert!(forge.review(&team, "sed -i s/4gb/2gb/ prod.toml", false, 1).starts_with("### Risks"));
        let report = forge.review(&team, &format!("sed -i s/2gb/5gb/ prod.toml; {render}"), false, 0);
        assert!(
            report.contains("4gb → 5gb") && report.contains("`dev.toml`, `staging.toml` | no server changes"),
            "{report}"
        );
        let of_fork = forge.review(&team, &format!("sed -i s/5gb/6gb/ prod.toml; {render}"), true, 0);
        assert!(of_fork.contains("4gb → 6gb"));

        let comments: Vec<Value> = serde_json::from_str(&team.run("cat ~/comments.json", 0)).unwrap();
        assert_eq!(comments.len(), 3, "{forge:?}");
        assert_eq!(comments[2]["body"], format!("<!-- cachewright diff -->\n{report}"));
    }
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn the_scheduled_job_finds_drift_and_environments_of_one_name_stay_apart() {
    let team = Team::new();
    team.run(
        "sed -i s/shop-dev/shop/ dev.toml; git commit -qam name; git clone -q --depth=1 file://$PWD ~/ci",
        0,
    );
    team.run("cd ~/ci; cachewright up dev.toml; cachewright up prod.toml", 0);
    let drift = |environment: &str, exit_code| {
        for forge in [Forge::GitHub, Forge::GitLab] {
            // The addresses in the example are not ours.
            let setup = format!(
                "cachewright() {{ command cachewright \"$@\" --local; }}; cd ~/ci; touch ~/secrets
                export ENVIRONMENT={environment} RUNNER_TEMP=~ GITHUB_PATH=~/path CACHE_SECRETS= CACHEWRIGHT_SECRETS=~/secrets"
            );
            team.run(&format!("{setup}\n{}", forge.script("drift", false)), exit_code);
        }
    };
    drift("dev", 0);
    assert!(team.run("cd ~/ci; cachewright down dev.toml", 0).starts_with("stopped 1 server,"));
    drift("prod", 0);
    team.run("sed -i s/volatile-lru/volatile-lfu/ ~/ci/base.toml", 0);
    drift("prod", 1);
    assert!(team.run("cachewright down ~/ci/prod.toml", 0).starts_with("stopped 6 servers"));
}

#[test]
#[ignore = "needs servers: run scripts/test"]
fn an_application_is_tested_as_the_docs_say() {
    let (team, page) = (Team::new(), include_str!("../../../docs/keyspaces.md"));
    let (_, section) = page.split_once("## Test your application").unwrap();
    let block = |language: &str| {
        section.split_once(&format!("```{language}\n")).unwrap().1.split("```").next().unwrap()
    };
    team.write("test_sessions.py", block("python"));
    // The package is that of production.
    team.run("cachewright render prod.toml -o out; cp -R out/clients/python/web .", 0);
    team.run(&format!("PATH='{}':$PATH\n{}", tool_path("python/bin").display(), block("sh")), 0);
}
