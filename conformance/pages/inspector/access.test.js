// Tests the accessibility of the inspector's page: axe finds no fault in any state, nothing scrolls sideways, and a
// keyboard is enough, also on a phone.

import assert from "node:assert/strict";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { NARROW, Onlooker, WIDE } from "./onlooker.js";

const browser = await chromiumForFile();

/**
 * Scrolls through the list, and clicks the line with this text. Only visible lines have elements.
 * @param {import("playwright-core").Page} page
 * @param {string} text
 */
async function openLine(page, text) {
  await page.waitForFunction((text) => {
    if (document.querySelector("#lines")?.textContent?.includes(text)) return true;
    const grid = document.querySelector(".grid");
    grid?.scrollTo(0, grid.scrollTop > 0 ? grid.scrollTop - 40 : grid.scrollHeight);
    return false;
  }, text);
  await page.locator("#lines .line", { hasText: text }).click();
}

/**
 * The states of the page, and how to reach each of them from the one before it.
 * @type {Record<string, (page: import("playwright-core").Page) => Promise<void>>}
 */
const STATES = {
  list: async () => {},
  frame: (page) => openLine(page, "It is."),
  hex: (page) => page.getByRole("tab", { name: "Hex" }).click(),
  changes: (page) => page.getByRole("tab", { name: "Changes" }).click(),
  closed: (page) => page.locator("#detail-close").click(),
  frames: (page) => page.getByRole("radio", { name: "Frames" }).check(),
  refused: (page) => openLine(page, "RSV3"),
  connection: (page) =>
    page
      .goto(`${page.url().replace(/\?.*|$/, "")}?connection=1&open=1`)
      .then(() => page.getByText("sec-websocket-accept").waitFor()),
  composer: async (page) => {
    await page.locator("#detail-body").getByRole("button", { name: "Send…" }).click();
    await page.getByRole("radio", { name: "Raw frame" }).check();
  },
  topics: async (page) => {
    await page.getByRole("tab", { name: "Topics" }).click();
    await page.getByRole("button", { name: "chat:global" }).click();
  },
  rates: async (page) => {
    await page.getByRole("tab", { name: "Rates" }).click();
    await page.getByText("The same as numbers").click();
  },
  faults: (page) => page.getByRole("tab", { name: "Faults" }).click(),
  files: (page) => page.getByRole("button", { name: "Files…" }).click(),
  keys: async (page) => {
    await page.keyboard.press("Escape");
    await page.getByRole("button", { name: "Shortcuts" }).click();
  },
};

for (const [size, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
  for (const colorScheme of /** @type {const} */ (["light", "dark"])) {
    test(`cl_in2_nothing_to_find_for_axe_and_nothing_to_scroll_sideways_${size}_${colorScheme}`, async () => {
      const options = { viewport, colorScheme, reducedMotion: /** @type {const} */ ("reduce") };
      const { onlooker, page } = await Onlooker.arrive(browser, "", options);
      await onlooker.counts("25 lines");
      for (const [state, reach] of Object.entries(STATES)) {
        await reach(page);
        await onlooker.screenshot(`${state}-${size}-${colorScheme}`);
        assert.deepEqual(await onlooker.violations(), [], state);
        const [content, width] = await page.evaluate(() => [document.documentElement.scrollWidth, innerWidth]);
        assert.ok(Number(content) <= Number(width), `${state}: ${content} of ${width} pixels`);
      }
      assert.deepEqual(onlooker.faults, []);
    });
  }
}

test("touch_targets_on_a_phone_have_at_least_44_pixels", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser, "", { viewport: NARROW, hasTouch: true, isMobile: true });
  await onlooker.counts("25 lines");
  // A phone has no button for the shortcuts.
  for (const [state, reach] of Object.entries(STATES).filter(([state]) => state !== "keys")) {
    await reach(page);
    const targets = page.locator("button, select, input, summary, [role=option], #lines .line");
    const small = await targets.evaluateAll((targets) =>
      targets.flatMap((target) => {
        const { width, height } = (target.closest("label") ?? target).getBoundingClientRect();
        const isTarget = width > 0 && getComputedStyle(target).pointerEvents !== "none";
        return isTarget && Math.min(width, height) < 44 ? [`${width} × ${height}: ${target.outerHTML}`] : [];
      }),
    );
    assert.deepEqual(small, [], state);
    assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= 360), state);
  }
});

for (const [size, viewport] of Object.entries({ wide: WIDE, narrow: NARROW })) {
  test(`the_focus_never_falls_to_the_body_${size}`, async () => {
    const { onlooker, server, page } = await Onlooker.arrive(browser, "?connection=1&open=1.2", { viewport });
    const press = (/** @type {string} */ name) => page.getByRole("button", { name, exact: true }).press("Enter");
    await press("1.1");
    await page.getByRole("heading", { name: "socket 1, frame 1" }).waitFor();
    await onlooker.focuses("#detail-title");
    await page.keyboard.press("Escape");
    await press("All sockets");
    await onlooker.focuses("#grid");
    if (viewport === NARROW) {
      await press("Sockets");
      await page.getByRole("option", { name: "3 /graphql" }).click();
      await onlooker.focuses("#grid");
    }
    await page.getByRole("tab", { name: "Topics" }).click();
    await press("chat:global");
    await press("Socket 2");
    await onlooker.focuses("#grid");
    await page.getByRole("tab", { name: "Rates" }).click();
    const numbers = await page.getByText("The same as numbers").elementHandle();
    await page.getByText("The same as numbers").focus();
    await page.waitForFunction((numbers) => !numbers?.isConnected, numbers);
    await onlooker.focuses("#rates-numbers");
    server.held = [{ connection: 1, id: 1, from: "client", text: "a" }];
    await page.getByRole("tab", { name: "Faults" }).click();
    await press("Drop");
    await onlooker.focuses("#panel-faults");
  });
}

test("cl_in2_the_whole_path_by_keyboard_alone", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser);
  await onlooker.counts("25 lines");
  const { keyboard } = page;
  /** @param {string} name the element to reach; presses Tab until it has the focus */
  const tabTo = async (name) => {
    const passed = [];
    for (let presses = 0; presses < 40; presses += 1) {
      const at = await onlooker.focused();
      if (at === name) return;
      passed.push(at);
      await keyboard.press("Tab");
    }
    assert.fail(`no way to "${name}" by Tab: ${passed.join(", ")}`);
  };
  await tabTo("Sockets");
  await keyboard.press("ArrowDown");
  await keyboard.press("Enter");
  await page.getByRole("heading", { name: "1 /socket/websocket" }).waitFor();
  await onlooker.counts("10 lines");
  await tabTo("Frames");
  await keyboard.press("Home");
  await keyboard.press("ArrowDown");
  await keyboard.press("Enter");
  await page.getByRole("heading", { name: "socket 1, frame 1" }).waitFor();
  const active = await onlooker.grid.getAttribute("aria-activedescendant");
  assert.match((await page.locator(`#${active}`).textContent()) ?? "", /phx_join/);
  await keyboard.press("PageDown");
  await page.getByRole("heading", { name: "socket 1, frame 9" }).waitFor();
  await tabTo("Size of the details");
  await keyboard.press("ArrowUp");
  assert.equal(await page.getByRole("separator").getAttribute("aria-valuenow"), "60");
  await tabTo("JSON");
  await keyboard.press("ArrowLeft");
  assert.equal(await onlooker.focused(), "Text");
  await keyboard.press("Escape");
  assert.equal(await onlooker.focused(), "Frames", "the keyboard is back in the list");
  assert.equal(await page.locator("#detail").isVisible(), false);
  await keyboard.press("?");
  await page.getByRole("dialog", { name: "Shortcuts" }).waitFor();
  await page.getByLabel("single-letter shortcuts").uncheck();
  await keyboard.press("Escape");
  await onlooker.grid.focus();
  await keyboard.press("/");
  assert.equal(await onlooker.focused(), "Frames", "keys of one letter can be switched off");
});

test("cl_in2_on_a_phone_the_sockets_open_and_close_by_keyboard", async () => {
  const { onlooker, page } = await Onlooker.arrive(browser, "", { viewport: NARROW });
  const menu = page.getByRole("button", { name: "Sockets", exact: true });
  await menu.focus();
  await page.keyboard.press("Enter");
  assert.equal(await menu.getAttribute("aria-expanded"), "true");
  assert.ok(
    await onlooker.grid.evaluate((grid) => grid.closest("[inert]") !== null),
    "what is covered is out of reach",
  );
  await page.keyboard.press("s");
  await page.keyboard.press("Escape");
  assert.equal(await menu.getAttribute("aria-expanded"), "false");
  await page.keyboard.press("s");
  await page.keyboard.type("graphql");
  await page.keyboard.press("Enter");
  await page.keyboard.press("Enter");
  await page.getByRole("heading", { name: "3 /graphql" }).waitFor();
  assert.equal(await menu.getAttribute("aria-expanded"), "false");
});
