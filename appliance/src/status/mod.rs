//! The status of the host. [`observe`] reads its state, [`assess`] turns that into a status without I/O, and [`console`]
//! and [`stream`] print it.

pub mod assess;
pub mod console;
pub mod mount_table;
pub mod observe;
pub mod stream;
pub mod usage;
