// Draws a snapshot. Values go into `textContent`, so the browser never reads them as HTML.

/** @typedef {{ id: number, customer: string, total: number, state: string }} Order */

const number = new Intl.NumberFormat("en");
const money = new Intl.NumberFormat("en", { style: "currency", currency: "USD" });
const find = (/** @type {string} */ selector) => /** @type {HTMLElement} */ (document.querySelector(selector));

find("#unloaded").remove();

/** @type {Map<string, HTMLElement>} the rows of the page, by their order as JSON */
const rows = new Map();

/** @param {string} text */
export function showStatus(text) {
  // A screen reader would announce the same text again.
  if (find("#status").textContent === text) return;
  find("#status").textContent = text;
  find("#status").classList.toggle("connected", text === "Connected");
}

/** @param {{ count: number, unpaid: number, sum: number, orders: Order[] }} snapshot */
export function showSnapshot({ count, unpaid, sum, orders }) {
  find("#count").textContent = number.format(count);
  find("#unpaid").textContent = number.format(unpaid);
  find("#sum").textContent = money.format(sum);
  find("#note").textContent = count > 0 ? `These are the newest ${orders.length} orders.` : "The table is empty.";
  find("#note").hidden = count > 0 && count === orders.length;
  drawRows(orders);
}

/** Leaves unchanged rows alone, so a selection or a screen reader keeps its place. @param {Order[]} orders */
function drawRows(orders) {
  const wanted = new Map(orders.map((order) => [JSON.stringify(order), order]));
  for (const [key, row] of rows) {
    if (wanted.has(key)) continue;
    row.remove();
    rows.delete(key);
  }
  /** @type {HTMLElement | null} */
  let below = null;
  for (const [key, order] of [...wanted].reverse()) {
    if (!rows.has(key)) rows.set(key, find("tbody").insertBefore(rowOf(order), below));
    below = rows.get(key) ?? null;
  }
}

/** @param {Order} order */
function rowOf({ id, customer, state, total }) {
  const row = document.createElement("tr");
  row.dataset.state = state;
  for (const text of [`${id}`, customer, state, money.format(total)]) row.insertCell().textContent = text;
  return row;
}
