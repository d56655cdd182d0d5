//! `hived repository` without the rest of `hived`, for tests and benchmarks. The first argument is the root directory.

use std::process::ExitCode;

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let Some((root, args)) = args.split_first() else {
        eprintln!("usage: hived-repository ROOT COMMAND");
        return ExitCode::from(2);
    };
    hive_repository::command::run(root.as_ref(), args)
}
