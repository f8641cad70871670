//! Scenarios that run the commands of the docs in a shell, on a Kubernetes of their own.

use std::path::Path;

use super::Outcome;
use crate::machine;

/// Runs a script of `e2e/kubernetes`, whose last line of output is its result.
pub(super) async fn run(name: &str) -> Outcome {
    let printed = machine::run(&Path::new("e2e/kubernetes").join(name), &[]).await?;
    Ok(printed.lines().last().unwrap_or_default().to_owned())
}
