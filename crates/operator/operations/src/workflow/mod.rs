//! Plans changes and runs the phases that apply them.

pub mod apply;
pub mod pending;
pub mod phase;
pub mod phase_context;
pub mod phase_inputs;
pub mod phases;
pub mod plan;
pub mod sequence;
