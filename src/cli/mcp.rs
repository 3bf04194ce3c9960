//! `cachewright mcp`: serves the read-only commands as Model Context Protocol tools. A call becomes a command line.

use std::collections::BTreeMap;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use cachewright_files::reject_checkout_symlinks;
use clap::Parser;
use rmcp::model::{
    CallToolRequestParams, CallToolResponse, CallToolResult, ContentBlock, Implementation, JsonObject,
    ListToolsResult, PaginatedRequestParams, ServerCapabilities, ServerConfig, ToolAnnotations,
};
use rmcp::service::RequestContext;
use rmcp::{ErrorData, RoleServer, ServerHandler, ServiceExt};
use serde::Deserialize;
use serde_json::json;

use super::args::{Cli, CliCommand, ConnectionArgs, FileAccessArgs, canonical_path};
use super::exit::Exit;
use super::output::Output;
use super::spec::{LoadedSpec, Strictness};
use super::{analyze, dispatch, drift};

#[derive(Debug, clap::Args)]
pub(super) struct McpArgs {
    /// The directory with the specs. Tools read nothing outside it. Default: the directory of the `--live` spec, or
    /// else the current one
    #[arg(value_name = "DIR", value_parser = canonical_path)]
    dir: Option<PathBuf>,

    /// Also offer `drift` and `analyze` for the servers of this spec. The spec is only read at startup, so that later
    /// edits cannot send passwords to other addresses
    #[arg(long, value_name = "SPEC")]
    live: Option<PathBuf>,

    #[command(flatten)]
    access: ConnectionArgs,
}

pub(super) fn run(args: &McpArgs, output: &mut Output) -> Exit {
    let mut live_spec = None;
    if let Some(path) = &args.live {
        match LoadedSpec::load(path, &FileAccessArgs::default(), Strictness::AllowLints, output) {
            Ok(spec) => live_spec = Some(spec),
            Err(exit) => return exit,
        }
    }
    match serve(args, live_spec) {
        Ok(()) => Exit::Clean,
        Err(error) => output.usage_error(error),
    }
}

/// Serves requests on standard input and output until the client disconnects.
fn serve(args: &McpArgs, live: Option<LoadedSpec>) -> Result<(), Box<dyn Error>> {
    // Relative paths in the options would break when the working directory changes below.
    let mut access = args.access.clone();
    for path in access.file_paths_mut() {
        *path = std::path::absolute(&path)?;
    }
    if let Some(dir) = args.dir.as_deref().or(args.live.as_deref().and_then(Path::parent)) {
        reject_checkout_symlinks(dir)?;
        // The parent of a bare file name is the empty path, which `set_current_dir` rejects without the `.`.
        std::env::set_current_dir(Path::new(".").join(dir))?;
    }

    let mut tools: BTreeMap<String, Tool> = toml::from_str(include_str!("../../schemas/mcp.toml"))?;
    tools.retain(|_, tool| !tool.live || live.is_some());
    let server = McpServer(Arc::new(Tools { by_name: tools, live_spec: live, connection_args: access }));
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        server.serve(rmcp::transport::stdio()).await?.waiting().await?;
        Ok(())
    })
}

/// An entry of `schemas/mcp.toml`.
#[derive(Deserialize)]
struct Tool {
    about: String,
    /// Whether the tool connects to servers, and so is only offered with `--live`.
    #[serde(default)]
    live: bool,
    arguments: Vec<ToolArgument>,
}

#[derive(Deserialize)]
struct ToolArgument {
    name: String,
    kind: ArgumentKind,
    about: String,
}

#[derive(Deserialize, Clone, Copy, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum ArgumentKind {
    /// A required path, which is confined to the served directory.
    File,
    /// Like `File`, but it can be left out.
    OptionalFile,
    /// Text that can be left out.
    Optional,
    /// Passed as `--NAME=VALUE`. The other kinds are positional.
    Option,
}

impl ToolArgument {
    fn is_required(&self) -> bool {
        self.kind == ArgumentKind::File
    }

    fn is_file(&self) -> bool {
        matches!(self.kind, ArgumentKind::File | ArgumentKind::OptionalFile)
    }

    /// Its entry among the `properties` of the tool's JSON Schema.
    fn schema_property(&self) -> (String, serde_json::Value) {
        (self.name.clone(), json!({ "type": "string", "description": self.about }))
    }
}

impl Tool {
    fn describe(&self, name: &str) -> rmcp::model::Tool {
        let required = self.arguments.iter().filter(|argument| argument.is_required());
        let schema = rmcp::model::object(json!({
            "type": "object",
            "properties": self.arguments.iter().map(ToolArgument::schema_property).collect::<JsonObject>(),
            "required": required.map(|argument| &argument.name).collect::<Vec<_>>(),
        }));
        let hints = ToolAnnotations::new().read_only(true).open_world(self.live);
        rmcp::model::Tool::new(name.to_owned(), self.about.clone(), schema).with_annotations(hints)
    }

    /// Converts a tool call into a CLI command. Values are passed as `--NAME=VALUE` or after `--`, so that they cannot
    /// inject options.
    fn to_cli_command(&self, name: &str, values: &JsonObject) -> Result<CliCommand, String> {
        let mut options = vec!["cachewright".to_owned(), name.to_owned()];
        if self.arguments.iter().any(ToolArgument::is_file) {
            options.push("--confined".to_owned());
        }
        let mut operands = vec!["--"];
        // Live tools use the spec from startup, but the parser still needs a path.
        if self.live {
            operands.push("SPEC");
        }
        for argument in &self.arguments {
            let name = &argument.name;
            let value = values.get(name).filter(|value| !value.is_null());
            if value.is_none() && !argument.is_required() {
                continue;
            }
            let Some(value) = value.and_then(serde_json::Value::as_str) else {
                return Err(format!("`{name}` must be a string"));
            };
            if argument.kind == ArgumentKind::Option {
                options.push(format!("--{name}={value}"));
            } else {
                operands.push(value);
            }
        }
        let argv = options.iter().map(String::as_str).chain(operands);
        Cli::try_parse_from(argv).map(|cli| cli.command).map_err(|error| error.to_string())
    }
}

/// The tools that are offered, and what the live ones need to reach the servers.
struct Tools {
    by_name: BTreeMap<String, Tool>,
    live_spec: Option<LoadedSpec>,
    connection_args: ConnectionArgs,
}

impl Tools {
    /// Runs the tool's command in this process, and returns all that it would have printed.
    fn call(&self, name: &str, values: &JsonObject) -> Result<CallToolResult, ErrorData> {
        let tool = self
            .by_name
            .get(name)
            .ok_or_else(|| ErrorData::invalid_params(format!("there is no tool `{name}`"), None))?;
        let mut output = Output::capturing();
        // The live tools bypass `dispatch`: they use the spec and the connection options from startup, not those of the
        // call.
        let exit = match (tool.to_cli_command(name, values), &self.live_spec) {
            (Ok(CliCommand::Drift(mut args)), Some(spec)) => {
                args.access = self.connection_args.clone();
                drift::run_with_spec(&args, spec, &mut output)
            }
            (Ok(CliCommand::Analyze(mut args)), spec) => {
                args.access = self.connection_args.clone();
                analyze::run_with_spec(&args, spec.as_ref(), &mut output)
            }
            (Ok(command), _) => dispatch(command, &mut output),
            (Err(error), _) => output.usage_error(&error),
        };
        let content = vec![ContentBlock::text(output.captured.unwrap_or_default())];
        // Findings and drift are answers. Only wrong usage makes the call fail.
        Ok(if exit == Exit::Usage {
            CallToolResult::error(content)
        } else {
            CallToolResult::success(content)
        })
    }
}

struct McpServer(Arc<Tools>);

impl ServerHandler for McpServer {
    fn get_info(&self) -> ServerConfig {
        ServerConfig::new(ServerCapabilities::builder().enable_tools().build())
            .with_server_info(Implementation::new("cachewright", env!("CARGO_PKG_VERSION")))
    }

    fn list_tools(
        &self,
        _: Option<PaginatedRequestParams>,
        _: RequestContext<RoleServer>,
    ) -> impl Future<Output = Result<ListToolsResult, ErrorData>> {
        let tools = self.0.by_name.iter().map(|(name, tool)| tool.describe(name)).collect();
        std::future::ready(Ok(ListToolsResult::with_all_items(tools)))
    }

    async fn call_tool(
        &self,
        request: CallToolRequestParams,
        _: RequestContext<RoleServer>,
    ) -> Result<CallToolResponse, ErrorData> {
        let tools = Arc::clone(&self.0);
        let call = tokio::task::spawn_blocking(move || {
            tools.call(&request.name, &request.arguments.unwrap_or_default())
        });
        let result = call.await.map_err(|error| ErrorData::internal_error(error.to_string(), None))?;
        Ok(result?.into())
    }
}
