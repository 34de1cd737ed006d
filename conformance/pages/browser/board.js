// Uses and reads the page of the example `board`.

/** @typedef {import("./character.js").Character} Character */
/** @typedef {import("./server.js").Server} Server */

/**
 * Adds a card through the HTTP route, and returns the response.
 * @param {Server} server
 * @param {string} id
 * @param {{ text?: string, colour?: string, at?: number[] }} card
 */
export function post(server, id, { text = id, colour = "yellow", at = [0, 0] }) {
  const headers = { "content-type": "application/json" };
  return fetch(`${server.url}/cards/${id}`, { method: "POST", headers, body: JSON.stringify({ text, colour, at }) });
}

/** @param {Character} person @param {string} text */
export const card = ({ page }, text) => page.getByRole("article", { name: text, exact: true });

/** @param {Character} person @param {string} text */
export const field = (person, text) => card(person, text).getByRole("textbox");

/** @param {Character} person @param {string} text */
export async function add({ page }, text) {
  await page.getByLabel("New card").fill(text);
  await page.getByRole("button", { name: "Add card" }).click();
}

/** Waits until the room has answered all edits of this page. @param {Character} person */
export async function confirmed(person) {
  await person.connected();
  await person.page.locator("#cards[aria-busy=false]").waitFor({ state: "attached" });
}

/**
 * Returns the cards as the page has drawn them.
 * @param {Character} person
 * @returns {Promise<Record<string, { text: string, colour: string, at: [number, number] }>>}
 */
export function shown({ page }) {
  return page.getByRole("article").evaluateAll((cards) => {
    const origin = document.querySelector("#board")?.getBoundingClientRect() ?? new DOMRect();
    const entries = cards.map((card) => {
      const { x, y } = card.getBoundingClientRect();
      const [text, { id, colour }] = [card.querySelector("textarea")?.value, card.dataset];
      return [id, { text, colour, at: [x - origin.x, y - origin.y] }];
    });
    return Object.fromEntries(entries);
  });
}

/** @param {Character} person */
export const texts = async (person) => Object.values(await shown(person)).map(({ text }) => text);
