//! Passes the name of Cargo's profile to `src/profile.rs`.

use std::path::PathBuf;

fn main() {
    // Cargo's variable `PROFILE` is `release` for every profile that inherits from it. Only the output folder has the
    // real name: `target/PROFILE/build/…`.
    let out = PathBuf::from(std::env::var_os("OUT_DIR").expect("Cargo sets OUT_DIR"));
    let mut folders = out.iter().rev().skip_while(|folder| *folder != "build");
    let profile = folders.nth(1).expect("OUT_DIR is below PROFILE/build");
    // `make run` optimizes this crate within the profile of the tests, see `scripts/trial-program`.
    let is_trial = profile == "debug" && std::env::var("OPT_LEVEL").is_ok_and(|level| level != "0");
    let profile = if is_trial { "trial".as_ref() } else { profile };
    println!("cargo::rustc-env=KVS_PROFILE={}", profile.display());
    println!("cargo::rerun-if-changed=build.rs");
}
