// Runs the app whose frames the inspector shows, `conformance/src/bin/inspected-app.rs`, and opens pages that use its
// rooms.

import { fileURLToPath } from "node:url";

import { Program } from "../../kit/program.js";

const BINARY =
  process.env.WINGBEAT_INSPECTED_APP ?? fileURLToPath(new URL("../../../target/debug/inspected-app", import.meta.url));

/**
 * The addresses of the app, of the proxy in front of it, and of the inspector of the proxy. The program prints them as
 * a line of JSON with these names.
 */
export class App {
  app = "";
  proxy = "";
  page = "";
  #program;

  /** @param {Program} program */
  constructor(program) {
    this.#program = program;
  }

  /**
   * Starts an app. It runs until `stop`, or until the test `t` ends.
   * @param {import("node:test").TestContext} [t]
   * @param {string[]} options
   */
  static async start(t, ...options) {
    const program = new Program([BINARY, ...options], { t });
    const app = /** @type {App} */ (Object.assign(new App(program), await program.untilPrintsJson()));
    // The inspector of the proxy starts last.
    if (!options.includes("--token")) await program.untilPrints(new RegExp(`inspecting at http://${app.page}/`));
    return app;
  }

  /**
   * The URL that the inspector at `address` has printed, with its generated token.
   * @param {string} address
   * @param {string} [search]
   */
  inspector(address, search = "") {
    const printed = this.#program.output.split(/\s/).find((word) => word.startsWith(`http://${address}/inspector#`));
    return String(printed).replace("#", `${search}#`);
  }

  stop() {
    return this.#program.stop();
  }

  /**
   * Opens a page of the app, and joins `room:lobby` as this user.
   * @param {import("playwright-core").Browser} browser
   * @param {string} user
   * @param {string} [address] the address of the proxy, to connect through it
   */
  async visit(browser, user, address = this.app) {
    const page = await (await browser.newContext()).newPage();
    // Any document of the app will do, because the page only needs its origin.
    await page.goto(`http://${this.app}/wingbeat.js`);
    await page.evaluate(
      async ([url, user]) => {
        const { Socket } = await import(String(new URL("/wingbeat.js", location.href)));
        const socket = new Socket(url, { params: { user, token: "a token of the tests" } });
        const room = socket.channel("room:lobby", { password: "a password of the tests" });
        const heard = /** @type {string[]} */ ([]);
        room.on("said", (/** @type {{text: string}} */ { text }) => heard.push(text));
        Object.assign(window, { room, heard, socket });
        socket.connect();
        await room.join().answer();
      },
      [`ws://${address}/socket`, user],
    );
    return new Visitor(page);
  }
}

export class Visitor {
  /** @param {import("playwright-core").Page} page */
  constructor(page) {
    this.page = page;
  }

  /**
   * Pushes an event to the room. Resolves with the status of the reply.
   * @param {string} event
   * @param {object} payload
   */
  push(event, payload) {
    return this.page.evaluate(
      ([event, payload]) =>
        /** @type {any} */ (window).room
          .push(event, payload)
          .answer()
          .then(
            () => "ok",
            (/** @type {any} */ { status }) => status,
          ),
      /** @type {const} */ ([event, payload]),
    );
  }

  /** Waits until the page has received this message. @param {string} text */
  async hears(text) {
    await this.page.waitForFunction((text) => /** @type {any} */ (window).heard.includes(text), text);
  }
}
