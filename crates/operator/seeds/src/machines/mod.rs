//! What seeds and logins depend on when hosts run in QEMU: which ones run, and their [`wiring`].

pub mod wiring;

use std::fs;
use std::path::Path;

use hive_qemu::Vm;
use hive_site::{Provider, Stage};

use crate::context_folder::ContextFolder;

/// Whether the stage's hosts are machines on this computer now: always with the provider `qemu`, and while its image is
/// tried here with another.
pub fn are_here(context: &ContextFolder, stage: &Stage) -> bool {
    stage.provider == Provider::Qemu || !running(context).is_empty()
}

/// Short names of all machines of a stage that run here, by their folders: the inventory may have lost some.
pub fn running(context: &ContextFolder) -> Vec<String> {
    names(context, |folder| Vm::runs_in(folder).unwrap_or(true))
}

/// Short names of all machines of a stage that were created here, running or not.
pub fn created(context: &ContextFolder) -> Vec<String> {
    names(context, |folder| folder != context.switch())
}

fn names(context: &ContextFolder, include: impl Fn(&Path) -> bool) -> Vec<String> {
    let folders = fs::read_dir(context.path("run"));
    let folders = folders.into_iter().flatten().flatten();
    let folders = folders.filter(|folder| folder.path().is_dir() && include(&folder.path()));
    let names = folders.map(|folder| folder.file_name().to_string_lossy().into_owned());
    let mut names: Vec<String> = names.collect();
    names.sort();
    names
}
