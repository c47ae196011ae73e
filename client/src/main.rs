//! The `zyflow` binary: everything is in [`zyflow_client::cli`].

use std::process::ExitCode;

/// Read in the binary, so that a commit rebuilds no library.
const COMMIT: &str = git_version::git_version!(args = ["--always", "--exclude=*"], fallback = "unknown commit");

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    zyflow_cli::main_with_version(format!("{} ({COMMIT})", env!("CARGO_PKG_VERSION")).leak())
}
