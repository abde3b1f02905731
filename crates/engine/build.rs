//! Passes the optimisation level on, so that a result can say that a slow build has measured it.

use std::env;

fn main() -> Result<(), env::VarError> {
    println!(
        "cargo::rustc-env=CHAOS_OPT_LEVEL={}",
        env::var("OPT_LEVEL")?
    );
    Ok(())
}
