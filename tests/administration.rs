//! Administration as users do it: with invitations, real agents and shell commands.

mod credentials;
mod projects;
mod proxy;
mod recovery;

const ANN: &[(&str, &str)] = &[("ann", "member")];
const ANN_AND_BOB: &[(&str, &str)] = &[("ann", "member"), ("bob", "member")];
