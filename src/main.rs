//! The `etcdplan` binary. All its logic is in the library.

use std::process::ExitCode;

fn main() -> ExitCode {
    etcdplan::main()
}
