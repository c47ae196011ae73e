//! Manual pages and shell completions for the packages, generated from the programs' command lines.

use std::path::Path;

use clap::CommandFactory;
use clap_complete::{Shell, generate_to};

/// Writes `man/` and `completions/` into `folder`.
///
/// # Errors
/// A file cannot be written.
pub fn write(folder: &Path) -> anyhow::Result<()> {
    let (manual, completions) = (folder.join("man"), folder.join("completions"));
    for folder in [&manual, &completions] {
        std::fs::create_dir_all(folder)?;
    }
    for mut program in [
        zyflow_client::cli::Cli::command(),
        zyflow_node::server::options::Args::command(),
        zyflow_jepsen::cli::command(),
    ] {
        clap_mangen::generate_to(program.clone(), &manual)?;
        for shell in [Shell::Bash, Shell::Zsh, Shell::Fish] {
            let name = program.get_name().to_owned();
            generate_to(shell, &mut program, name, &completions)?;
        }
    }
    Ok(())
}
