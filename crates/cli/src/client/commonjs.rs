//! Converts the package's bundles and declarations from ES modules to CommonJS, which Jest and TypeScript need.
//!
//! A bundle's first line is a comment, an optional directive and its imports follow, and its last line lists all exports.
//! So only its start and its end differ between the two formats.

use std::fmt::Write as _;

const PROLOGUE: &str = "\"use strict\";\nObject.defineProperty(exports, Symbol.toStringTag, { value: \"Module\" });\n";

/// React's directive, which counts only before all other statements.
const USE_CLIENT: &str = "\"use client\";\n";

/// Panics if `bundle` has another form. The bundles are compiled in, and a test converts them.
pub(super) fn from_bundle(bundle: &str) -> String {
    let (comment, code) = bundle.split_once('\n').expect("the bundle begins with a comment");
    let (definitions, export_list) = code.rsplit_once("export { ").expect("the bundle ends with its exports");
    let names = export_list.trim_end().strip_suffix(" };").expect("nothing follows the exports");

    let directive = if definitions.starts_with(USE_CLIENT) { USE_CLIENT } else { "" };
    let mut text = format!("{comment}\n{directive}{PROLOGUE}");
    let mut definitions = &definitions[directive.len()..];
    while let Some(import) = definitions.strip_prefix("import ") {
        let (import, rest) = import.split_once(";\n").expect("an import takes one line");
        let (names, module) = import.split_once(" from ").expect("an import has names");
        writeln!(text, "const {} = require({});", names.replace(" as ", ": "), with_own_paths(module))
            .expect("a string takes every write");
        definitions = rest;
    }
    text.push_str(definitions);
    for name in names.split(", ") {
        let (local, exported) = name.split_once(" as ").unwrap_or((name, name));
        writeln!(text, "exports.{exported} = {local};").expect("a string takes every write");
    }
    text
}

/// Makes the quoted paths in `text` name the CommonJS files. That is all that a `.d.cts` file differs in.
pub(super) fn with_own_paths(text: &str) -> String {
    text.replace(".js\"", ".cjs\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_start_and_the_exports_change() {
        let bundle = "// comment\nvar A = 1;\nvar b = 2;\nexport { A, b };\n";
        let expected = format!("// comment\n{PROLOGUE}var A = 1;\nvar b = 2;\nexports.A = A;\nexports.b = b;\n");
        assert_eq!(from_bundle(bundle), expected);
    }

    #[test]
    fn the_directive_of_react_stays_first() {
        let bundle = "// comment\n\"use client\";\nimport { a } from \"react\";\nexport { a };\n";
        let expected =
            format!("// comment\n{USE_CLIENT}{PROLOGUE}const {{ a }} = require(\"react\");\nexports.a = a;\n");
        assert_eq!(from_bundle(bundle), expected);
    }

    #[test]
    fn imports_and_renamed_exports_are_converted() {
        let bundle =
            "// comment\nimport { n as A, b } from \"./a.js\";\nimport http from \"node:http\";\nexport { A as t };\n";
        let imports = "const { n: A, b } = require(\"./a.cjs\");\nconst http = require(\"node:http\");\n";
        assert_eq!(from_bundle(bundle), format!("// comment\n{PROLOGUE}{imports}exports.t = A;\n"));
    }
}
