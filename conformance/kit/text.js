// Measures in Chromium how a page draws what its users write: in the right direction, and only in its own place.

import assert from "node:assert/strict";

/** @typedef {import("playwright-core").Page} Page */
/** @typedef {import("playwright-core").Locator} Locator */

/** Runs from the right, so its `!` is at the left end. In a left-to-right line, the `!` would be at the right end. */
const RIGHT_TO_LEFT = "שלום abc!";

/** How far ink may reach above and below its text, in pixels. It allows for the padding of a bubble. */
const MARGIN = 14;

/**
 * Each text fits a name of 24 characters. `word` finds it in the page, and `measure` returns what is wrong.
 * @satisfies {Record<string, { text: string, word?: string, measure: (found: Locator, word: string) => Promise<string[]> }>}
 */
const RULES = {
  direction: { text: RIGHT_TO_LEFT, measure: wrongDirections },
  // Few fonts stack every accent. DejaVu Sans stacks these two, upwards and downwards.
  accents: { text: `Z${"\u0302".repeat(13)}${"\u0323".repeat(10)}`, measure: strayInk },
  // U+2069 ends the isolation of a `<bdi>`, and U+202E then reverses the rest of the line.
  override: { text: "\u2069\u202eαβγ", word: "αβγ", measure: (found) => reversedTexts(found.page()) },
  width: { text: "W".repeat(24), measure: overflows },
};

/** @typedef {keyof typeof RULES} Rule */

/**
 * Checks each place where the page shows a user's text.
 * @param {Page | Locator} where the page, or the part of it to search
 * @param {(text: string) => Promise<unknown>} write makes a user write this text
 * @param {{ maxLength?: number, except?: Rule[] }} [options] the longest word to write, and the rules to leave out
 */
export async function checkUserText(where, write, { maxLength = 24, except = [] } = {}) {
  for (const [name, rule] of Object.entries(RULES)) {
    if (except.some((other) => other === name)) continue;
    const text = name === "width" ? "W".repeat(maxLength) : rule.text;
    const word = "word" in rule ? rule.word : text;
    await write(text);
    const found = where.getByText(word).filter({ visible: true });
    await found.first().evaluate((element) => element.scrollIntoView({ block: "center", behavior: "instant" }));
    assert.deepEqual(await rule.measure(found, word), [], `a user's text breaks the rule "${name}"`);
  }
}

/** Types right-to-left text into a field, and checks that it ends at the left. @param {Locator} field */
export async function checkField(field) {
  await field.fill(RIGHT_TO_LEFT);
  const offset = await field.evaluate((element) => {
    const { left, top } = element.getBoundingClientRect();
    const style = getComputedStyle(element);
    const [x, y] = [left + parseFloat(style.paddingLeft) + 3, top + parseFloat(style.paddingTop) + 10];
    return /** @type {any} */ (document).caretPositionFromPoint(x, y)?.offset;
  });
  assert.equal(offset, RIGHT_TO_LEFT.length, "the text of the field does not end at the left");
  await field.clear();
}

/**
 * Returns the rectangle of some characters of `word` in each element.
 * @param {Locator} found
 * @param {string} word
 */
function rectangles(found, word, start = 0, end = word.length) {
  return found.evaluateAll(
    (elements, { word, start, end }) =>
      elements.map((element) => {
        element.normalize();
        const node = [...element.childNodes].find((node) => node.nodeValue?.includes(word)) ?? element;
        const [range, at] = [new Range(), node.nodeValue?.indexOf(word) ?? 0];
        range.setStart(node, at + start);
        range.setEnd(node, at + end);
        const { left, top, width, height } = range.getBoundingClientRect();
        return { left, top, width, height };
      }),
    { word, start, end },
  );
}

/** @param {Locator} found @param {string} word */
async function wrongDirections(found, word) {
  const [first, last] = [await rectangles(found, word, 0, 1), await rectangles(found, word, word.length - 1)];
  return first.flatMap(({ left }, index) => ((last[index]?.left ?? left) < left ? [] : [`place ${index} ends at the right`]));
}

/** Looks whether a pixel above or below the text changes with the colour of the text. @param {Locator} found @param {string} word */
async function strayInk(found, word) {
  const page = found.page();
  const paint = (/** @type {string} */ colour) =>
    found.evaluateAll((all, colour) => {
      for (const one of all) one.style.setProperty("-webkit-text-fill-color", colour);
    }, colour);
  const pictures = [];
  for (const colour of ["lime", "magenta"]) {
    await paint(colour);
    pictures.push((await page.screenshot({ animations: "disabled", scale: "css" })).toString("base64"));
  }
  await paint("");
  const rows = await page.evaluate(rowsWithInk, pictures);
  const lines = await rectangles(found, word);
  if (rows.length === 0) return ["the text has no ink"];
  const stray = rows.filter((y) => lines.every(({ top, height }) => y < top - MARGIN || y > top + height + MARGIN));
  return stray.length === 0 ? [] : [`there is ink in the rows ${stray}`];
}

/**
 * Runs in the page. Returns the rows in which a pixel has moved from lime towards magenta. Other changes are no ink: when
 * Chromium paints a part of the page again, the edge of a round shape near the text can get lighter or darker.
 * @param {string[]} pictures two PNG files as base64
 */
async function rowsWithInk(pictures) {
  const decode = async (/** @type {string} */ picture) => {
    const image = await createImageBitmap(new Blob([Uint8Array.from(atob(picture), (byte) => byte.charCodeAt(0))]));
    const canvas = /** @type {OffscreenCanvasRenderingContext2D} */ (new OffscreenCanvas(image.width, image.height).getContext("2d"));
    canvas.drawImage(image, 0, 0);
    return canvas.getImageData(0, 0, image.width, image.height);
  };
  const [lime, magenta] = [await decode(pictures[0] ?? ""), await decode(pictures[1] ?? "")];
  /** @type {Set<number>} */
  const rows = new Set();
  const rise = (/** @type {number} */ at) => (magenta.data[at] ?? 0) - (lime.data[at] ?? 0);
  for (let at = 0; at < lime.data.length; at += 4) {
    const [red, green, blue] = [rise(at), rise(at + 1), rise(at + 2)];
    if (Math.min(red, -green, blue) > 16) rows.add(Math.floor(at / 4 / lime.width));
  }
  return [...rows];
}

/** Returns the texts of the page in which ASCII characters run from right to left. @param {Page} page */
function reversedTexts(page) {
  return page.evaluate(() => {
    const box = (/** @type {Node} */ node, /** @type {number} */ at) => {
      const range = new Range();
      range.setStart(node, at);
      range.setEnd(node, at + 1);
      return range.getBoundingClientRect();
    };
    const walker = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    /** @type {Set<string>} */
    const reversed = new Set();
    for (let node = walker.nextNode(); node; node = walker.nextNode()) {
      const text = node.nodeValue ?? "";
      if (/\p{Script=Hebrew}/u.test(text) || !node.parentElement?.checkVisibility()) continue;
      for (const { index } of text.matchAll(/[ -~](?=[ -~])/g)) {
        const [one, next] = [box(node, index), box(node, index + 1)];
        if (one.width > 0 && next.width > 0 && one.top === next.top && next.left < one.left) reversed.add(text);
      }
    }
    return [...reversed];
  });
}

/** Returns the elements around the text that are narrower than its visible part. @param {Locator} found @param {string} word */
async function overflows(found, word) {
  const widths = (await rectangles(found, word)).map(({ width }) => width);
  return found.evaluateAll((elements, widths) => {
    return elements.flatMap((element, index) => {
      let width = widths[index] ?? 0;
      for (let /** @type {Element | null} */ around = element; around; around = around.parentElement) {
        const [{ display, overflowX }, box] = [getComputedStyle(around), around.getBoundingClientRect()];
        if (display === "inline") continue;
        if (overflowX === "hidden" || overflowX === "clip") width = Math.min(width, box.width);
        else if (width > box.width + 1) return [`${width} pixels in a ${around.localName} of ${box.width}`];
      }
      return [];
    });
  }, widths);
}
