//! The load with which `cargo xtask dist` trains the program. Without this test, only a release would notice that it
//! no longer fits the server.

use std::path::Path;

#[test]
fn the_training_of_a_release_gets_all_its_messages_in_real_time() {
    wingbeat_training::train(Path::new(env!("CARGO_BIN_EXE_wingbeat")), 1).unwrap();
}
