//! Pastes the Rust code of several pages into one doctest, as a reader would paste it into one file. The doctest fails
//! if two pages define or import the same name, or if an import hides a name that another page takes from the prelude.

use std::collections::BTreeSet;
use std::error::Error;
use std::path::PathBuf;
use std::{env, fs, io};

const PAGES: [&str; 4] = ["channels", "handlers", "clients", "channels-client"];

fn main() -> Result<(), Box<dyn Error>> {
    let mut code = String::new();
    for page in PAGES {
        code += &code_of(&read(page)?);
    }
    // This import stands for the type that channels.md defines.
    let code = code.replace("use my_app::UserSocket;", "");
    let out_dir = PathBuf::from(env::var("OUT_DIR")?);
    Ok(fs::write(out_dir.join("pasted.md"), format!("```no_run\n{code}```\n"))?)
}

fn read(page: &str) -> io::Result<String> {
    let path = format!("../guide/{page}.md");
    println!("cargo::rerun-if-changed={path}");
    fs::read_to_string(path)
}

/// Joins the Rust blocks of a page. Each block repeats the imports that it needs, so this keeps only one of each.
fn code_of(page: &str) -> String {
    let mut imports = BTreeSet::new();
    let mut items = String::new();
    for block in page.split("```").filter(|block| block.starts_with("rust")) {
        let (_, mut code) = block.split_once('\n').expect("a block has lines");
        while let Some((import, rest)) = code.trim_start().strip_prefix("use ").and_then(|code| code.split_once(';')) {
            let (module, names) = import.split_once('{').unwrap_or(("", import));
            let names = names.split([',', '}']).map(str::trim).filter(|name| !name.is_empty());
            imports.extend(names.map(|name| format!("use {module}{name};\n").replace("::self;", ";")));
            code = rest;
        }
        items += code;
    }
    imports.into_iter().chain([items]).collect()
}
