// Gives the manual's env file to the server as four programs pass it on, with what people add to such files.

import assert from "node:assert/strict";
import { test } from "node:test";

import { limit } from "../../kit/wait.js";
import { check, read, rules, run, write } from "./check.js";
import { SECRET } from "./server.js";

const [, block] = /^```ini\n(WINGBEAT_.*?)\n```/ms.exec(read("docs/guide/deploy.md"));
const LINES = [...block.replaceAll("=SECRET", `=${SECRET}`).split("\n"), "WINGBEAT_PUBLIC=prices:*"];

/** Reads the lines `NAME=VALUE`, and skips all others. @param {string} text @param {(raw: string) => string} value */
const variables = (text, value) =>
  Object.fromEntries([...text.matchAll(/^(WINGBEAT_\w+)=([^\n]*)/gm)].map(([, name, raw]) => [name, value(raw)]));

/** The shell is real. The others follow their documents, as far as the forms below need. */
const READERS = {
  "a shell": async (text) => variables((await run(["-ac", '. "$0"; env', write("env", text)], {}, "/bin/sh")).stdout, (raw) => raw),
  // EnvironmentFile= drops quotes, and white space around a value. A comment needs its own line, and `$` is plain text.
  systemd: (text) => variables(text, (raw) => raw.trim().replace(/^(["'])(.*?)\1\s*/, "$2")),
  // A comment follows a space or the closing quote. A placeholder without a value becomes empty.
  Compose: (text) => variables(text, (raw) => (/^(["'])(.*?)\1/.exec(raw)?.[2] ?? raw.split(" #")[0].trim()).replace(/\$\{\w+\}/, "")),
  // Only the line end is dropped.
  "docker run --env-file": (text) => variables(text, (raw) => raw.replace(/\r$/, "")),
};

/** Each form replaces the pattern `(NAME)=(VALUE)`, and has the words that name it as a cause. */
const FORMS = [
  ["# never inbox:*\n\n$1=$2", /^$/],
  ["$1=$2  # never inbox:*", /a comment/],
  ["$1=$2 #admin:*", /a comment/],
  ['$1="$2"', /quotes/],
  ["$1='$2'", /quotes/],
  ['$1="$2" # never inbox:*', /a comment/],
  ['$1="$2" #never inbox:*', /a comment/],
  ["$1=$2\r", /a line end/],
  ['$1="$2"\r', /quotes|a line end/],
];

for (const [reader, passOn] of Object.entries(READERS)) {
  test(`through ${reader}, each form of a line gives the clean rules, or names the cause`, limit, async () => {
    const clean = variables(LINES.join("\n"), (raw) => raw);
    const expected = await rules(clean);
    assert.match(expected, /everybody: prices:\*\n.*each token: inbox:\{sub\}\n/);
    for (const [form, cause] of FORMS) {
      for (const [index, name] of Object.keys(clean).entries()) {
        const line = LINES[index].replace(/(\w+)=(.*)/, form);
        const env = await passOn(`${LINES.with(index, line).join("\n")}\n`);
        const { isOk, stdout, stderr } = await check(env);
        const what = `${JSON.stringify(line)}: ${stderr}`;
        assert.equal(stdout, isOk ? expected : "", what);
        // The rules show no keys, so a changed value needs a message even if the rules are the same.
        if (env[name] === clean[name]) assert.ok(isOk && !stderr.includes("WARN"), what);
        else assert.ok(stderr.includes(name) && cause.test(stderr), what);
        assert.ok(!`${stdout}${stderr}`.includes(SECRET), what);
      }
    }
  });

  test(`through ${reader}, a placeholder without a value never becomes the key`, limit, async () => {
    const env = await passOn(`WINGBEAT_JWT_SECRET=\${THE_SECRET_THAT_THE_BACKEND_SIGNS_WITH}\n`);
    await assert.rejects(rules(env), /a placeholder|found none or an empty one/);
  });
}
