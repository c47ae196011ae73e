//! The integration tests of this crate, in one binary: each further binary would be compiled and linked separately.

mod commands;
mod counts;
mod everyday;
mod exhaustive;
mod fuzz;
mod hostile;
mod kinds;
mod merges;
mod samples;
mod two_sides;
