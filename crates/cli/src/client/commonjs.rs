//! Converts the bundle of an entry of the package from an ES module to CommonJS, which Jest needs.
//!
//! A bundle has no imports. Its first line is a comment, and its last line lists all exports. So only its start and
//! its end differ between the two formats.

use std::fmt::Write as _;

const PROLOGUE: &str = "\"use strict\";\nObject.defineProperty(exports, Symbol.toStringTag, { value: \"Module\" });\n";

/// Panics if `bundle` has another form. The bundles are compiled in, and a test converts them.
pub(super) fn from_bundle(bundle: &str) -> String {
    let (comment, code) = bundle.split_once('\n').expect("the bundle begins with a comment");
    let (definitions, export_list) = code.rsplit_once("export { ").expect("the bundle ends with its exports");
    let names = export_list.trim_end().strip_suffix(" };").expect("nothing follows the exports");

    let mut text = format!("{comment}\n{PROLOGUE}{definitions}");
    for name in names.split(", ") {
        assert!(!name.contains(' '), "the bundle renames an export: {name}");
        writeln!(text, "exports.{name} = {name};").expect("a string takes every write");
    }
    text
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
}
