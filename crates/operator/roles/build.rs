//! Rebuilds the crate when a file is added to the embedded directory.

fn main() {
    println!("cargo::rerun-if-changed=ansible");
}
