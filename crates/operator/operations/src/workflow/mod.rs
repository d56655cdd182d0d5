//! Checks the site, plans changes and runs the phases that apply them.

pub mod apply;
pub mod check;
mod image_inputs;
pub mod image_updates;
pub mod new_site;
pub mod phase_inputs;
pub mod phases;
pub mod plan;
pub mod retire;
pub mod sequence;
pub mod setup;
pub mod zones;
