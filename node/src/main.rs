//! The `zyflowd` binary: flags, one configuration, one node.

use std::path::Path;
use std::process::ExitCode;

use clap::{CommandFactory as _, FromArgMatches as _};
#[cfg(feature = "planted")]
use zyflow_machine::planted::Bug;
use zyflow_node::config::Config;
use zyflow_node::server::options::{Args, Command, Options};
use zyflow_node::{backup, check, run, telemetry};
use zyflow_stdx::error_chain;

/// Read in the binary, so that a commit rebuilds no library.
const COMMIT: &str = git_version::git_version!(args = ["--always", "--exclude=*"], fallback = "unknown commit");

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    // What a node writes is its own, whatever the user's umask. Files of checkouts get the mode of their folders.
    rustix::process::umask(rustix::fs::Mode::RWXG | rustix::fs::Mode::RWXO);
    #[cfg(feature = "planted")]
    plant();
    let version: &str = format!("{} ({COMMIT})", env!("CARGO_PKG_VERSION")).leak();
    let args = Args::from_arg_matches(&Args::command().version(version).get_matches());
    let result = match args.unwrap_or_else(|error| error.exit()).command {
        Command::New(options) => make(&options),
        Command::Run(options) => start(&options),
        Command::Check { options, online } => load(&options).and_then(|config| {
            for warning in check::look(&config, online)? {
                eprintln!("zyflowd: warning: {warning}");
            }
            println!("{} is a usable configuration for node {}", options.config.display(), config.node.id);
            Ok(())
        }),
        Command::Backup(command) => backup::run(&command).map(|found| println!("{found}")),
    };
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("zyflowd: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Plants the bug that the environment names.
#[cfg(feature = "planted")]
fn plant() {
    let name = std::env::var("ZYFLOW_PLANTED").unwrap_or_default();
    if let Some(bug) = Bug::ALL.into_iter().find(|bug| bug.name() == name) {
        eprintln!("zyflowd: this program has an injected bug: {name}");
        zyflow_machine::planted::plant(bug);
    }
}

fn load(options: &Options) -> Result<Config, String> {
    let path: &Path = &options.config;
    let mut config = Config::load(path).map_err(|error| error.to_string())?;
    if let Some(level) = &options.log_level {
        config.log.level.clone_from(level);
    }
    Ok(config)
}

fn make(options: &Options) -> Result<(), String> {
    let config = load(options)?;
    run::make(&config).map_err(|error| error_chain(&error))?;
    println!("{} is ready for node {}", config.node.data.display(), config.node.id);
    Ok(())
}

fn start(options: &Options) -> Result<(), String> {
    let config = load(options)?;
    telemetry::install(&config.log).map_err(|error| error.to_string())?;
    run::run(config).map_err(|error| error_chain(&error))
}
