//! Sampling of exhaustive tests. `scripts/test --long` runs them completely; other runs use a fixed sample.

/// Whether all cases are tested.
pub fn is_exhaustive() -> bool {
    std::env::var_os("CACHEWRIGHT_LONG").is_some_and(|value| value == "1")
}

/// Whether the sample contains the case with this number: one of every `one_in`, and different ones for each `offset`.
pub fn is_sampled(number: usize, one_in: usize, offset: usize) -> bool {
    is_exhaustive() || (number + offset).is_multiple_of(one_in)
}
