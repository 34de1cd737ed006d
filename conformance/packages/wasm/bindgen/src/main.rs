//! Does for the example and the probe what `wasm-bindgen --target web --remove-name-section` does, without the many
//! crates of that program. It reads their optimized builds, and writes a folder `pkg` into each package.

use std::env;
use std::error::Error;
use std::path::{Path, PathBuf};

use wasm_bindgen_cli_support::Bindgen;

fn main() -> Result<(), Box<dyn Error>> {
    let workspace = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let target = env::var_os("CARGO_TARGET_DIR").map_or_else(|| workspace.join("target"), PathBuf::from);
    for package in ["example", "probe"] {
        let built = target.join(format!("wasm32-unknown-unknown/small/{package}.wasm"));
        let mut bindgen = Bindgen::new();
        bindgen.input_path(built).web(true)?.omit_default_module_path(false).remove_name_section(true);
        bindgen.generate(workspace.join(package).join("pkg"))?;
    }
    Ok(())
}
