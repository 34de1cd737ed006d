// Writes the screenshots of the guide to `docs/guide/images/inspector`, from a real server and a proxy in front of it.
// Run `node pictures.js`.

import { mkdirSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { launchChromium } from "../../kit/chromium.js";
import { RawClient } from "../../kit/raw.js";
import { App } from "./app.js";
import { Onlooker } from "./onlooker.js";

const FOLDER = fileURLToPath(new URL("../../../docs/guide/images/inspector", import.meta.url));

const app = await App.start();
const browser = await launchChromium();
mkdirSync(FOLDER, { recursive: true });
try {
  await talk(app.app);
  await talk(app.proxy);
  await picture("frames", app.inspector(app.app), "light", async ({ page, grid, lines }) => {
    await grid.evaluate((element) => element.scrollTo(0, 0));
    await lines("kettle").first().click();
    await page.getByRole("button", { name: /^Payload len/ }).hover();
    await grid.locator("[aria-selected=true]").waitFor();
    await page.screenshot({ path: `${FOLDER}/header.png`, clip: { x: 256, y: 434, width: 1024, height: 272 } });
  });
  await picture(
    "fragments",
    app.inspector(app.page, "?show=frames&connection=3"),
    "dark",
    async ({ page, lines }) => {
      await lines("3 frames").first().click();
      await page.getByRole("heading", { name: /^Text in 3 frames/ }).waitFor();
      await page.getByRole("tab", { name: "Hex" }).click();
      await page.getByRole("button", { name: /^Masking-key/ }).focus();
    },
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

/**
 * @param {string} name
 * @param {string} url
 * @param {"light" | "dark"} colorScheme
 * @param {(onlooker: {page: import("playwright-core").Page, grid: import("playwright-core").Locator, lines: (text: string) => import("playwright-core").Locator}) => Promise<void>} pose
 */
async function picture(name, url, colorScheme, pose) {
  const viewport = { width: 1280, height: 800 };
  const onlooker = new Onlooker(await (await browser.newContext({ viewport, colorScheme, deviceScaleFactor: 2 })).newPage());
  await onlooker.open(url);
  const { page, grid } = onlooker;
  await page.locator("#count", { hasText: /[1-9]\d* (lines|frames)/ }).waitFor({ state: "attached" });
  await pose({ page, grid, lines: (text) => onlooker.lines(text) });
  await page.getByText(/ of .* kept/).waitFor({ state: "attached" });
  await page.screenshot({ path: `${FOLDER}/${name}.png`, scale: "css" });
}
