//! The commands of `zyflowd`. [`run`] starts and stops all parts of a node.

pub mod backup;
pub mod check;
pub mod options;
pub mod run;
