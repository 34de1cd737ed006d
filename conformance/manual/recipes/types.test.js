// Compiles the recipes as TypeScript. All checks are strict, except those that only a type annotation could satisfy.

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { dirname } from "node:path";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

import { blocksOf, createApplication, FILES, GUIDE, PROGRAMS } from "./recipes.js";

const TSC = fileURLToPath(new URL("../../node_modules/.bin/tsc", import.meta.url));

const saved = Object.entries(FILES).map(([name, code]) => [name.replace(".js", ".ts"), code]);
const home = await createApplication([...saved, ...PROGRAMS.map(({ name, code }) => [`${name}.main.ts`, code])]);
after(() => rm(dirname(home), { recursive: true }));

/** The errors that ask for a type annotation, which JavaScript cannot have. */
const IMPLICIT_ANY = /error TS70(05|06|16|19|31|34):/;

async function compile(files, options) {
  const all = `--noEmit --pretty false --strict --target es2022 ${options}`.split(" ");
  const { stdout, stderr } = await promisify(execFile)(TSC, [...all, ...files], { cwd: home }).catch((failed) => failed);
  assert.equal(stderr, "");
  assert.deepEqual(stdout.split("\n").filter((line) => /^\S/.test(line) && !IMPLICIT_ANY.test(line)), []);
}

const mainFiles = (isPage) => PROGRAMS.filter((program) => program.isPage === isPage).map(({ name }) => `${name}.main.ts`);

test("the recipes for a page compile", async () => {
  const options = "--module esnext --moduleResolution bundler --lib esnext,dom --jsx react-jsx --skipLibCheck";
  await compile(mainFiles(true).filter((name) => !name.startsWith("react")), options);
  // With strict checks of null, React's `useState` needs a type argument.
  await compile([...mainFiles(true), ...saved.map(([name]) => name)], `${options} --strictNullChecks false --types node`);
});

test("the recipes for Node.js compile without the DOM's types", () =>
  compile(mainFiles(false), "--module nodenext --lib es2022 --types node --skipLibCheck"));

test("the client's own declarations need none of the DOM's types", () =>
  compile(["bot.main.ts"], "--module nodenext --lib es2022 --types node --skipLibCheck false"));

test("each block that imports or exports is part of a program", () => {
  // These run in `answers`, and in the tests with their names.
  const elsewhere = ["ai-answers.md", "answer-tickets.md", "backend-packages.md", "send-queue.md", "server-tutorial.md"];
  const lines = new Set([...Object.values(FILES), ...PROGRAMS.map(({ code }) => code)].flatMap((code) => code.split("\n")));
  for (const page of readdirSync(GUIDE).filter((name) => name.endsWith(".md") && !elsewhere.includes(name))) {
    for (const { code } of blocksOf(page).filter(({ code }) => /^(import|export) /m.test(code))) {
      const own = code.trim().split("\n");
      const missing = own.filter((line) => !lines.has(line));
      // A program may change the addresses of a recipe.
      assert.ok(missing.length <= 2 && missing.length < own.length, `add this recipe of ${page} to recipes.js:\n${code}`);
    }
  }
});
