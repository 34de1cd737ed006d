// Tests that neither the page nor an export shows the secrets in records of the npm packages cbor-x and msgpackr.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { test } from "node:test";

import { chromiumForFile } from "../../kit/chromium.js";
import { encodeFrame, RawClient } from "../../kit/raw.js";
import { App } from "./app.js";
import { Onlooker, WIDE } from "./onlooker.js";

const browser = await chromiumForFile();

// The files are the output of `new Encoder().encode(value)` and `new Packr().pack(value)` for this value:
//
//   { password: "hunter1", users: [{ name: "ada", token: "hunter2" }, { name: "bob", token: "hunter3" }],
//     auth: { user: "hunter4" }, by: { user: "eve" } }
for (const file of ["cbor_records", "message_pack_records"]) {
  test(`secrets_are_masked_on_the_page_and_in_each_export_of_${file}`, async (t) => {
    const message = await readFile(new URL(`../../../fuzz/seeds/masking/${file}`, import.meta.url));
    assert.equal(message.toString("latin1").match(/hunter/g)?.length, 4);
    const app = await App.start(t);
    const client = await RawClient.open(app.proxy, "/socket/websocket?vsn=2.0.0&user=carl");
    t.after(() => client.socket.destroy());
    client.socket.write(encodeFrame(0x82, message));

    for (const address of [app.app, app.page]) {
      const onlooker = new Onlooker(await browser.newPage({ viewport: WIDE }));
      const { page } = onlooker;
      t.after(() => page.close());
      await onlooker.open(app.inspector(address));
      await onlooker.lines("[masked]").click();
      await page.getByRole("tab", { name: "Hex" }).click();
      await page.locator("#detail .dump-line").first().waitFor();
      const dump = (await page.locator("#detail .dump").textContent()) ?? "";
      assert.match(dump, /\*\* \*\*/);
      assert.doesNotMatch(dump, /68\s*75\s*6e|hun|ter\d/);

      await page.getByRole("button", { name: "Files…" }).click();
      for (const format of ["HAR", "JSON lines", "Text"]) {
        await page.getByRole("radio", { name: format, exact: true }).check();
        const download = page.waitForEvent("download");
        await page.getByRole("button", { name: "Export" }).click();
        const text = await readFile(await (await download).path(), "utf8");
        assert.doesNotMatch(text, /hunter|68 75 6e/, format);
        if (format === "Text") {
          assert.match(text, /2a 2a.*\(masked\)/);
          continue;
        }
        const decoded = text.split('"').map((part) => Buffer.from(part, "base64").toString("latin1"));
        assert.doesNotMatch(decoded.join(), /hunter/, format);
        assert.match(decoded.join(), /password.*ada.*bob.*eve/s, format);
      }
      assert.deepEqual(onlooker.faults, []);
    }
  });
}
