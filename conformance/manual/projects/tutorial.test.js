// Tests the page that the tutorial builds, docs/guide/tutorial.md. `cargo xtask test projects` makes the project from
// the code on that page, so names such as `Soup` are those of the tutorial.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { variable } from "../../kit/program.js";
import { checkUserText } from "../../kit/text.js";
import { Project } from "./program.js";

const browser = await chromiumForFile();

test("the tutorial's poll: two people vote, and hear what is announced by HTTP", async (t) => {
  const program = await Project.start(t, variable("TUTORIAL_PROJECT"));
  const arrive = async (/** @type {string} */ name) => {
    const page = await (await browser.newContext()).newPage();
    await page.goto(program.url);
    await page.getByLabel("Your name").fill(name);
    await page.getByRole("button", { name: "Enter" }).click();
    return page;
  };
  const ada = await arrive("Ada");
  await ada.getByRole("button", { name: "Soup" }).click();
  await ada.getByRole("listitem").getByText("Soup: 1", { exact: true }).waitFor();
  const bob = await arrive("Bob");
  await bob.getByRole("listitem").getByText("Soup: 1", { exact: true }).waitFor();
  await bob.getByRole("button", { name: "Soup" }).click();
  await ada.getByRole("listitem").getByText("Soup: 2", { exact: true }).waitFor();
  await bob.getByText(/^Sending/).waitFor({ state: "detached" });

  // The command in the tutorial, with the port of this program.
  const command = (process.env.TUTORIAL_ANNOUNCE ?? "").replace("http://127.0.0.1:4000", program.url);
  const text = /"(.+?)"/.exec(command)?.[1] ?? "";
  execFileSync("sh", ["-c", command]);
  for (const page of [ada, bob]) await page.getByRole("status").getByText(text, { exact: true }).waitFor();

  // A client can vote for any text.
  const vote = async (/** @type {string} */ text) => {
    await bob.getByRole("button").first().evaluate((button, text) => button.replaceChildren(text), text);
    await bob.getByRole("button").first().dispatchEvent("click");
  };
  await checkUserText(ada, vote, { maxLength: 200 });
  await checkUserText(bob.getByRole("status"), (body) => fetch(`${program.url}/announce`, { method: "POST", body }), { maxLength: 200 });

  // The tutorial promises a warning in the log, without colour codes in a file.
  assert.match(program.output, / WARN .*secret/);
  assert.doesNotMatch(program.output, /\x1b/, "no colour codes: this is no terminal");

  const guest = await arrive(" ");
  await guest.getByRole("status").getByText("The server does not accept this name.").waitFor();
});
