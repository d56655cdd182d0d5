//! `hive seed`, run as a person would.

#![allow(clippy::unwrap_used, reason = "a test stops at what it did not expect")]

mod device;
mod disk;
mod document;
mod image;
mod ova;
use crate::site;
pub mod support;
