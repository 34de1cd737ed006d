// Makes certificates with openssl, as an operator would.

import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** @typedef {{ cert: string, key: string }} Pair the paths of a certificate and of its key */

const NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes";

/** A folder with certificates. */
export class Certificates {
  folder = mkdtempSync(join(tmpdir(), "wingbeat-certificates-"));

  remove() {
    rmSync(this.folder, { recursive: true });
  }

  /** Makes a self-signed authority. @param {string} name */
  authority(name) {
    this.#openssl(`req -x509 ${NEW_KEY} -days 2 -subj /CN=${name} -keyout ${name}.key -out ${name}.pem`);
    return this.#pair(name);
  }

  /**
   * Makes a certificate for the user `node`. Without `extensions`, OpenSSL before 3.2 makes X.509 version 1.
   * @param {string} name
   * @param {Pair} issuer
   */
  issue(name, issuer, extensions = "", days = 2) {
    writeFileSync(join(this.folder, "extensions"), extensions);
    this.#openssl(`req ${NEW_KEY} -subj /CN=node -keyout ${name}.key -out request`);
    const options = `-CA ${issuer.cert} -CAkey ${issuer.key} -days ${days}${extensions && " -extfile extensions"}`;
    this.#openssl(`x509 -req -in request -CAcreateserial ${options} -out ${name}.pem`);
    return this.#pair(name);
  }

  /** Writes a pair of files with these contents. @param {string} name @param {string} cert @param {string} key */
  write(name, cert, key) {
    const pair = this.#pair(name);
    writeFileSync(pair.cert, cert);
    writeFileSync(pair.key, key);
    return pair;
  }

  /** @param {string} name @returns {Pair} */
  #pair(name) {
    return { cert: join(this.folder, `${name}.pem`), key: join(this.folder, `${name}.key`) };
  }

  /** @param {string} line */
  #openssl(line) {
    execFileSync("openssl", line.split(" "), { cwd: this.folder, stdio: "pipe" });
  }
}

/** @param {string} path */
export const read = (path) => readFileSync(path, "utf8");
