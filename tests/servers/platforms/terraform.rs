//! Plans the Terraform output with `OpenTofu` and the real AWS provider, without an account.

use std::process::Command;

use cachewright_test_servers::files::{repo_path, temp_dir_with};
use cachewright_test_servers::tools::{run_successfully, tool_path};

use super::{PASSWORD, render_example};
use crate::support::cli::run_in;

/// With a closed local port as the endpoint, nothing can leave the machine.
const ROOT_MODULE: &str = r#"
terraform {
  required_providers {
    aws = { source = "hashicorp/aws" }
  }
}
provider "aws" {
  region                      = "us-east-1"
  access_key                  = "test"
  secret_key                  = "test"
  skip_credentials_validation = true
  skip_requesting_account_id  = true
  skip_metadata_api_check     = true
  endpoints { elasticache = "http://127.0.0.1:1" }
}
variable "password" { sensitive = true }
module "caches" {
  source             = "./out"
  subnet_group_name  = "caches"
  security_group_ids = ["sg-1"]
  ADMIN_PASSWORD     = var.password
  APP_PASSWORD       = var.password
}
"#;

#[test]
#[ignore = "needs OpenTofu: run scripts/test --long"]
fn long_run_the_example_can_be_planned_and_the_plan_matches_the_spec() {
    let dir = temp_dir_with(&[("main.tf", ROOT_MODULE)]);
    render_example(dir.path(), "elasticache");
    // The package has the provider under Terraform's registry, and OpenTofu looks under its own.
    let plugins = dir.path().join("plugins");
    std::fs::create_dir(&plugins).unwrap();
    let registry = std::fs::read_dir(tool_path("tofu/plugins")).unwrap().next().unwrap().unwrap().path();
    run_successfully(Command::new("cp").arg("-Rs").arg(registry).arg(plugins.join("registry.opentofu.org")));
    let tofu = |args: &str| {
        let mut command = Command::new(tool_path("tofu/bin/tofu"));
        run_successfully(command.args(args.split(' ')).env("TF_VAR_password", PASSWORD).current_dir(&dir))
    };
    tofu("fmt -check -diff out");
    tofu("init -plugin-dir=plugins");
    assert!(tofu("plan -no-color -out=plan").contains("Plan: 12 to add"));
    std::fs::write(dir.path().join("plan.json"), tofu("show -json plan")).unwrap();

    let spec = repo_path("examples/platforms/elasticache.toml");
    for (args, summary) in [
        (&["check", "plan.json"][..], "no findings"),
        (&["drift", spec.to_str().unwrap(), "--aws", "plan.json"], "no drift"),
    ] {
        let run = run_in(dir.path(), args);
        assert!(run.code == Some(0) && run.out.contains(summary), "{}", run.combined_output());
    }
}
