//! The integration tests of this crate, in one binary: each further binary would be compiled and linked separately.

mod diverged;
mod full_disk;
mod long_history;
mod power_loss;
mod ready;
mod run;
