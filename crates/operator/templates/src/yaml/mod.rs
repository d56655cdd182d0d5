//! YAML 1.1 as Ansible reads and writes it.

mod normalize;
mod reader;
mod scalars;
mod writer;

pub use normalize::normalize_yaml;
pub(crate) use reader::read as read_documents;
pub use scalars::resolved as resolve_yaml_scalar;
pub(crate) use writer::Layout;
