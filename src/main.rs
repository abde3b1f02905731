//! The `chaos` binary. All logic is in the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    kafka_chaos::cli::main()
}
