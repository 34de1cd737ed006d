// The manual links to the tested files, and Dart's tools have no complaint.

import assert from "node:assert/strict";
import { existsSync, readFileSync, realpathSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { pathOf } from "../../kit/installed.js";
import { limit } from "../../kit/wait.js";
import { run, skipWithoutDart } from "./builds.js";

const read = (path) => readFileSync(new URL(path, import.meta.url), "utf8");

for (const path of ["android/WingbeatStream.java", "flutter/wingbeat_stream.dart"]) {
  test(`the manual links to ${path}`, () => {
    assert.ok(existsSync(new URL(path, import.meta.url)));
    assert.ok(read("../../../docs/guide/phones.md").includes(`(../../conformance/packages/phones/${path})`));
  });
}

const options = { ...limit, skip: skipWithoutDart };

test("dart format changes nothing", options, async () => {
  await run("dart", "--suppress-analytics", "format", "--output=none", "--set-exit-if-changed", "flutter");
});

test("dart analyze finds nothing", options, async (t) => {
  const sdk = join(realpathSync(pathOf("dart")), "../..");
  // Flutter's `dart` is a script, and has no SDK around it.
  const isIncomplete = existsSync(join(sdk, "lib/core")) && !existsSync(join(sdk, "version"));
  if (isIncomplete) return t.skip("the analyzer crashes in an SDK without the file `version`, such as conda-forge's");
  await run("dart", "--suppress-analytics", "analyze", "--fatal-infos", "flutter");
});
