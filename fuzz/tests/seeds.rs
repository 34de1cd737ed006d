//! Runs the fuzz targets without a fuzzer, with each seed and with damaged copies of it.

use std::fs;
use std::path::Path;

use wingbeat_fuzz::{TARGETS, Target, deflates_within};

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

#[test]
fn the_deflaters_seeds_repeat_bytes_at_the_far_end_of_the_window_and_one_byte_beyond_it() {
    let steps = |name: &str| {
        let seed = fs::read(Path::new(env!("CARGO_MANIFEST_DIR")).join("seeds/deflater").join(name)).expect("a seed");
        seed[1..].to_vec()
    };
    let far_end = steps("far_end_of_the_window");
    assert!(deflates_within(&far_end, 9, 9));
    assert!(!deflates_within(&far_end, 9, 8), "the encoder found no match");
    let beyond = steps("beyond_the_window");
    assert!(deflates_within(&beyond, 9, 9));
    assert!(!deflates_within(&beyond, 10, 9), "a distance of 513 bytes passed");
}
