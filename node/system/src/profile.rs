//! How this program was built.

/// The name of Cargo's profile, such as `debug` or `trial`. `None` for a release build.
pub fn unless_release() -> Option<&'static str> {
    Some(env!("KVS_PROFILE")).filter(|profile| *profile != "release")
}
