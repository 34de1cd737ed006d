// Writes the screenshots of the guide to `docs/guide/images/inspector`, from a real server and a proxy in front of it.
// Run `node pictures.js`.

import { mkdirSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";

import { launchChromium } from "../kit/chromium.js";
import { RawClient } from "../kit/raw.js";
import { App } from "./app.js";
import { NARROW, Onlooker } from "./onlooker.js";

const FOLDER = fileURLToPath(new URL("../../docs/guide/images/inspector", import.meta.url));

const app = await App.start();
const browser = await launchChromium();
mkdirSync(FOLDER, { recursive: true });
try {
  await talk(app.app);
  await talk(app.proxy);
  await chatter(app.app);
  await picture("frames", `http://${app.app}/inspector`, "light", async ({ page, grid, lines }) => {
    await grid.evaluate((element) => element.scrollTo(0, 0));
    await lines("kettle").first().click();
    await page.getByRole("button", { name: /^Payload len/ }).hover();
    await grid.locator("[aria-selected=true]").waitFor();
  });
  await picture(
    "fragments",
    `http://${app.page}/inspector?show=frames&connection=3`,
    "dark",
    async ({ page, lines }) => {
      await lines("3 frames").first().click();
      await page.getByRole("heading", { name: /^Message in 3 frames/ }).waitFor();
      await page.getByRole("tab", { name: "Hex" }).click();
      await page.getByRole("button", { name: /^Masking-key/ }).focus();
    },
  );
  await picture("rates", `http://${app.app}/inspector?tab=rates`, "light", ({ page }) =>
    page.getByText("95 % within").waitFor(),
  );
  await picture(
    "phone",
    `http://${app.app}/inspector`,
    "dark",
    ({ lines }) => lines("rate").or(lines("phx_reply")).last().waitFor(),
    NARROW,
  );
} finally {
  await browser.close();
  await app.stop();
}

/**
 * Three people talk in a room. One of them uses a raw client that sends fragments and invalid frames.
 * @param {string} address
 */
async function talk(address) {
  const ada = await app.visit(browser, "ada", address);
  const bert = await app.visit(browser, "bert", address);
  await ada.push("say", { text: "Is the kettle on?" });
  await bert.push("say", { text: "It is." });
  await ada.push("wait", { ms: 40 });
  await ada.push("fail", {});
  const carl = await RawClient.open(address, "/socket/websocket?vsn=2.0.0&user=carl&token=hush");
  carl.frame(0x81, '["1","1","room:lobby","phx_join",{}]');
  carl.fragments('["1","2","room:lobby","say",{"text":"Said in three breaths"}]');
  await ada.hears("Said in three breaths");
  await bert.push("say", { text: "Good evening, Carl." });
  carl.frame(0x91, "this bit means nothing");
  carl.socket.resume();
  await new Promise((closed) => carl.socket.once("close", closed));
}

/** Sends messages for half a minute, at a changing rate, for the chart. @param {string} address */
async function chatter(address) {
  const dora = await app.visit(browser, "dora", address);
  for (let second = 0; second < 30; second += 1) {
    const messages = Math.round(6 + 5 * Math.sin(second / 3));
    for (let said = 0; said < messages; said += 1) await dora.push("say", { text: "la ".repeat(said + 1) });
    await setTimeout(900);
  }
}

/**
 * @param {string} name
 * @param {string} url
 * @param {"light" | "dark"} colorScheme
 * @param {(onlooker: {page: import("playwright-core").Page, grid: import("playwright-core").Locator, lines: (text: string) => import("playwright-core").Locator}) => Promise<void>} pose
 * @param {{width: number, height: number}} [viewport]
 */
async function picture(name, url, colorScheme, pose, viewport = { width: 1280, height: 800 }) {
  const onlooker = new Onlooker(await (await browser.newContext({ viewport, colorScheme })).newPage());
  await onlooker.open(url);
  const { page, grid } = onlooker;
  await page.locator("#count", { hasText: /[1-9]\d* (lines|frames)/ }).waitFor({ state: "attached" });
  await pose({ page, grid, lines: (text) => onlooker.lines(text) });
  await page.getByText(/ of .* kept/).waitFor({ state: "attached" });
  await page.screenshot({ path: `${FOLDER}/${name}.png` });
}
