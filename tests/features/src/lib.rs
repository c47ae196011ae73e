//! Gives `./x demo`, `./x test` and `./x install` the same features of third-party crates.
//!
//! Cargo compiles a crate, and everything that depends on it, once per feature set. The test libraries in this
//! package's manifest add features to crates as basic as `libc` and `tokio`. `./x` selects this package beside the
//! programs, so that all three commands resolve those features alike and share one compilation.
//!
//! Nothing depends on this package, so library users and `./x package` are not affected. `tests/manifests.rs` fails
//! if a test library is missing here.
