//! `hive-proxy`: the command of the services `hive-proxy` and `hive-issuer`.

use std::process::ExitCode;

fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    hive_proxy::run(&Vec::from_iter(arguments.iter().map(String::as_str)))
}
