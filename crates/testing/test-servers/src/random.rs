//! Random choices from a seed.

/// The seed of this run. proptest reads the same variable, and `.cargo/config.toml` fixes it.
pub fn seed() -> u64 {
    let text = std::env::var("PROPTEST_RNG_SEED").expect("PROPTEST_RNG_SEED is set, as cargo does");
    eprintln!("PROPTEST_RNG_SEED={text}");
    text.parse().expect("PROPTEST_RNG_SEED is a number")
}

/// A small generator (splitmix64): the same seed gives the same spec on every machine.
#[derive(Debug, Clone)]
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Random(seed)
    }

    #[expect(clippy::should_implement_trait, reason = "it never ends, so it returns no `Option`")]
    pub fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = self.0;
        mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A number below `end`, which must not be 0.
    pub fn below(&mut self, end: usize) -> usize {
        usize::try_from(self.next() % u64::try_from(end).unwrap()).unwrap()
    }

    /// True with a probability of 1 in `times`.
    pub fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    /// A number from `min` to `max`, often at or near one of them.
    pub fn number(&mut self, min: i128, max: i128) -> i128 {
        let width = max - min;
        match self.below(6) {
            0 => min,
            1 => max,
            2 => min + 1.min(width),
            3 => min + i128::from(self.next()) % (width.min(100) + 1),
            _ => min + i128::from(self.next()) % (width + 1),
        }
    }

    pub fn pick<'t, T>(&mut self, items: &'t [T]) -> &'t T {
        &items[self.below(items.len())]
    }
}
