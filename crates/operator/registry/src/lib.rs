//! Moves container images between the operator's machine, registries and install media, without a
//! local Docker engine. Start at [`Registry`].

pub mod archives;
mod client;
mod login;
mod name;
pub mod preload;
mod tunnel;

pub use client::{Inspected, Listed, Pulled, Registry};
pub use login::Login;
pub use name::Name;
