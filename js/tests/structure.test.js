// Keeps the browser client's objects apart. Private members begin with `_`, which JavaScript does not enforce.

import assert from "node:assert/strict";
import { readdirSync, readFileSync } from "node:fs";
import { test } from "node:test";

const FOLDER = new URL("../wingbeat/", import.meta.url);

/** The lines of the client's code that match, with their files. @param {RegExp} pattern */
function linesWith(pattern) {
  const files = readdirSync(FOLDER, { recursive: true, encoding: "utf8" }).filter((file) => file.endsWith(".js"));
  return files.sort().flatMap((file) => {
    const lines = readFileSync(new URL(file, FOLDER), "utf8").split("\n");
    return lines.filter((line) => pattern.test(line)).map((line) => ({ file: file.replaceAll("\\", "/"), line }));
  });
}

/** Matches `other._name`, `other["_name"]` and `{ _name } = other`. */
const FOREIGN_ACCESS = /(?<!\bthis)\._[a-z]|\[["']_[a-z]|\{[^}]*(?<![\w.])_[a-z][^}]*\} = (?!this;)/;

test("no object touches the private members of another", () => {
  for (const line of ["this._socket._token.expire();", "a?._b", 'a["_b"]', "const { _token: token } = socket;"]) {
    assert.match(line, FOREIGN_ACCESS);
  }
  assert.deepEqual(linesWith(FOREIGN_ACCESS), []);
});

test("the state of a token is private to its owner", () => {
  const owners = linesWith(/new (TokenState|Demands)\(/);
  assert.deepEqual([...new Set(owners.map(({ file }) => file))], ["follow.js", "token/join_token.js", "token/socket_token.js"]);
  for (const { line } of owners) assert.match(line, /^ {2}_\w+ = new/);
});
