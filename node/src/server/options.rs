//! The command line of `zyflowd`.

use std::path::PathBuf;

use clap::{Parser, Subcommand};

use crate::server::backup;

/// Runs a node of a ZyFlow cluster.
#[derive(Debug, Parser)]
#[command(name = "zyflowd", version)]
pub struct Args {
    /// What it does.
    #[command(subcommand)]
    pub command: Command,
}

/// What the program does.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Creates the data folder of a new node.
    New(Options),
    /// Runs the node until SIGTERM.
    Run(Options),
    /// Checks the configuration, the files that it names, and the vault's token.
    Check {
        /// The common options.
        #[command(flatten)]
        options: Options,
        /// Also fail if the vault is unreachable or sealed.
        #[arg(long)]
        online: bool,
    },
    /// Verifies or restores a backup, or makes one from a stopped node; no node has to run.
    #[command(subcommand)]
    Backup(backup::BackupCommand),
}

/// What each of them knows.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// The node's configuration file.
    #[arg(long, env = "ZYFLOW_CONFIG", default_value = "/etc/zyflow/zyflowd.toml")]
    pub config: PathBuf,
    /// Log level: error, warn, info, debug, trace or TARGET=LEVEL,.. [default: `log.level` of the configuration].
    #[arg(long, env = "ZYFLOW_LOG_LEVEL")]
    pub log_level: Option<String>,
}
