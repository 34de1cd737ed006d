//! Runs the fuzz targets without a fuzzer, with each seed and with damaged copies of it.

use std::fs;
use std::path::Path;

use wingbeat_fuzz::{TARGETS, Target};

/// Calls `run` with each seed of each target.
fn each_seed(mut run: impl FnMut(&str, Target, &[u8])) {
    for &(name, target) in TARGETS {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds").join(name);
        let mut seeds: Vec<_> =
            fs::read_dir(&folder).expect("seeds").map(|entry| entry.expect("a file").path()).collect();
        seeds.sort();
        assert!(seeds.len() >= 3, "{name} has {} seeds", seeds.len());
        for seed in seeds {
            run(&seed.display().to_string(), target, &fs::read(&seed).expect("a seed"));
        }
    }
}

#[test]
fn seeds_as_they_are() {
    each_seed(|name, target, seed| {
        eprintln!("{name}");
        target(seed);
    });
}

#[test]
fn damaged_seeds() {
    each_seed(|name, target, seed| {
        eprintln!("{name}");
        // At each position, runs the seed truncated there, and with a bit of that byte flipped. A short seed is damaged
        // at every byte, a long one at about twenty.
        for at in (0..seed.len()).step_by(1 + seed.len() / 20) {
            target(&seed[..at]);
            for bit in [0x01, 0x20, 0x80] {
                let mut damaged = seed.to_vec();
                damaged[at] ^= bit;
                target(&damaged);
            }
        }
    });
}
