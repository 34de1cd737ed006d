// The actions of a user on the page of a new project.

/** @param {import("playwright-core").Page} page @param {string} name */
export async function enter(page, name) {
  await page.getByRole("textbox").fill(name);
  await page.getByRole("button", { name: "Enter" }).click();
}

/** @param {import("playwright-core").Page} page @param {string} message */
export async function say(page, message) {
  await page.getByRole("textbox", { name: "Message", exact: true }).fill(message);
  await page.getByRole("button", { name: "Send", exact: true }).click();
}

/** Waits until the page shows this status. @param {import("playwright-core").Page} page @param {string} status */
export const shows = (page, status) => page.getByRole("status").getByText(status, { exact: true }).waitFor();

/** Waits until the page shows this message. @param {import("playwright-core").Page} page @param {string} message */
export const reads = (page, message) => page.getByRole("log").getByText(message, { exact: true }).waitFor();

/** Logs in, waits until the page says that the login has expired, and logs in again. @param {import("playwright-core").Page} page */
export async function outlastLogin(page) {
  await enter(page, "Ada");
  await shows(page, "Connected");
  await page.getByRole("alert").getByText("Your login has expired. Please enter your name again.").waitFor();
  await enter(page, "Ada");
  await shows(page, "Connected");
}
