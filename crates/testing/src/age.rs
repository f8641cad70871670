//! Keys of age that protect nothing but the data of tests.

/// The public key of [`PRIVATE_KEY`].
pub const RECIPIENT: &str = "age14thv2xms48m9gr59n6rs4qjwtjxvkrpyhck43tewzufrqmg54gpsqpqnw6";
/// A key from `age-keygen`.
pub const PRIVATE_KEY: &str =
    "AGE-SECRET-KEY-1F4GS66QJ7N9NGKZHE9GLCWU7AEPG3A6RTXCKUVQSTVE5JEAT85PSL5GUYQ";
/// A valid key that nothing is encrypted for.
pub const WRONG_KEY: &str =
    "AGE-SECRET-KEY-19UPTA93WJ38LX9GKHN2K23U0Q8RFRC7PE6KMW24A2FLPHLRLCSZQNX5LLH";
