// Compiles the two files, each with its driver. A warning fails the build.

import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { after } from "node:test";
import { promisify } from "node:util";

import { pathOf, skipWithout } from "../../kit/installed.js";

/** Debian's OkHttp, Okio, and Android's `org.json`. PHONES_CLASSPATH replaces them, to try other versions. */
const JARS =
  process.env.PHONES_CLASSPATH?.split(delimiter) ??
  ["okhttp", "okio", "json-android", "jsr305"].map((name) => `/usr/share/java/${name}.jar`);

const output = await mkdtemp(join(tmpdir(), "wingbeat-phones-"));
after(() => rm(output, { recursive: true }));

/** Runs a tool in this folder. If it fails, the error has its output. @param {string} tool @param {string[]} args */
export async function run(tool, ...args) {
  await promisify(execFile)(pathOf(tool), args, { cwd: import.meta.dirname }).catch((error) => {
    throw new Error(`${error.message}${error.stdout}`);
  });
}

async function buildJava() {
  const classpath = [output, ...JARS].join(delimiter);
  // Debian's jars name optional ones that may be missing, and a new JDK calls Java 8 obsolete.
  const lints = ["-Xlint:all,-path,-options", "-Werror"];
  const sources = ["android/WingbeatStream.java", "android/Driver.java"];
  await run("javac", ...lints, "--release", "8", "-cp", classpath, "-d", output, ...sources);
  return [pathOf("java"), "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", classpath, "com.example.app.Driver"];
}

async function buildDart() {
  const kernel = join(output, "driver.dill");
  await run("dart", "--suppress-analytics", "compile", "kernel", "-o", kernel, "flutter/driver.dart");
  return [pathOf("dart"), kernel];
}

const missingJar = !process.env.CI && JARS.find((path) => !existsSync(path));

/** Debian has no Dart, so these tests are skipped even in CI. */
export const skipWithoutDart = (() => {
  try {
    return !pathOf("dart");
  } catch {
    return "dart is not in PATH; install the Dart SDK, such as dart-sdk of conda-forge";
  }
})();

/** `build` returns the command that runs the driver. */
export const PLATFORMS = [
  { name: "Java", build: buildJava, skip: skipWithout("javac") || (missingJar && `${missingJar} is not installed`) },
  { name: "Dart", build: buildDart, skip: skipWithoutDart },
];
