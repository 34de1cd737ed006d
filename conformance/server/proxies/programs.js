// Runs our server behind nginx and haproxy, and the proxies tinyproxy and microsocks for clients. All stop when the
// test ends. The configurations are `nginx.conf` and `haproxy.cfg`, in which each `@NAME@` stands for an address or a
// path.

import { chmod, mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

import { pathOf } from "../../kit/installed.js";
import { holdAddress } from "../../kit/port.js";
import { Program, variable } from "../../kit/program.js";

const folderOfThis = import.meta.dirname;

/** Creates a folder that proxies can read if they run as another user. */
async function makeFolder() {
  const folder = await mkdtemp(join(tmpdir(), "wingbeat-proxies-"));
  await chmod(folder, 0o755);
  return folder;
}

/** Starts a proxy. SIGTERM lets it end its workers. */
const start = (t, name, args, options) => new Program([pathOf(name), ...args], { t, stopSignal: "SIGTERM", ...options });

const portOf = (address) => Number(address.split(":")[1]);

/**
 * Starts our server behind both proxies. Returns the address of each lane, which is one way through a proxy, and the
 * certificate authorities for TLS.
 */
export async function startAll(t) {
  const folder = await makeFolder();
  const unix = join(folder, "app.sock");
  const program = new Program([variable("WINGBEAT_PROXIED_APP"), "--unix", unix], { t });
  const app = await program.untilPrintsJson();
  const names = ["NGINX", "NGINX_UNIX", "NGINX_STREAM", "NGINX_TLS", "HAPROXY", "HAPROXY_TLS", "HAPROXY_HTTP"];
  const lanes = Object.fromEntries(await Promise.all(names.map(async (name) => [name, await holdAddress()])));
  const { forwarded, proxied, encrypted } = app.addresses;
  const values = { FOLDER: folder, UNIX: unix, FORWARDED: forwarded, PROXIED: proxied, ENCRYPTED: encrypted, ...lanes };
  const authorities = join(folder, "certificate.pem");
  await writeFile(authorities, app.certificate);
  await writeFile(join(folder, "key.pem"), app.key);
  for (const name of ["nginx.conf", "haproxy.cfg"]) {
    const text = await readFile(join(folderOfThis, name), "utf8");
    await writeFile(join(folder, name), text.replaceAll(/@([A-Z_]+)@/g, (_, key) => values[key]));
  }
  const nginx = start(t, "nginx", ["-p", folder, "-c", join(folder, "nginx.conf")]);
  const haproxy = start(t, "haproxy", ["-db", "-q", "-f", join(folder, "haproxy.cfg")]);
  // Remove the folder last, because the proxies write to it until they end.
  t.after(() => rm(folder, { recursive: true, force: true }));
  for (const name of names) await (name.startsWith("NGINX") ? nginx : haproxy).untilAccepts(portOf(lanes[name]));
  return { app: program.child, lanes, authorities };
}

/** Starts nginx with its defaults. `directives` returns those of the block `http`, for the address to listen on. */
async function startNginx(t, directives, options) {
  const [folder, address] = [await makeFolder(), await holdAddress()];
  const temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map((name) => `${name}_temp_path ${name};`);
  const http = `http { ${temporary.join(" ")} ${directives(address)} }`;
  await writeFile(join(folder, "nginx.conf"), `daemon off; pid pid; error_log stderr; events {} ${http}`);
  const nginx = start(t, "nginx", ["-p", folder, "-c", "nginx.conf", "-e", "stderr"], options);
  t.after(() => rm(folder, { recursive: true, force: true }));
  await nginx.untilAccepts(portOf(address));
  return { nginx, folder, address };
}

/**
 * Starts nginx with its defaults. It answers each request with its path. `stop` ends it, and returns the paths of all
 * requests that it has read.
 */
export async function startPlainNginx(t, { http2 }) {
  const server = (address) => `server { listen ${address} ${http2 ? "http2" : ""}; return 200 $uri; }`;
  const directives = (address) => `log_format path $uri; access_log paths path; ${server(address)}`;
  const { nginx, folder, address } = await startNginx(t, directives);
  async function stop() {
    await nginx.stop("SIGQUIT");
    return (await readFile(join(folder, "paths"), "utf8")).split("\n").filter(Boolean);
  }
  return { address, reload: () => nginx.child.kill("SIGHUP"), stop };
}

/**
 * Starts nginx in front of several nodes, and returns its address. It has its defaults, so it buffers responses. Only
 * `max_fails=0` is from docs/guide/deploy-nodes.md: otherwise nginx avoids a restarted node for 10 s.
 */
export async function startBalancingNginx(t, nodes) {
  const upstream = `upstream nodes { ${nodes.map((node) => `server ${node} max_fails=0;`).join(" ")} }`;
  const server = (address) => `server { listen ${address}; location / { proxy_pass http://nodes; } }`;
  // nginx logs each node that it cannot reach.
  return (await startNginx(t, (address) => `access_log off; ${upstream} ${server(address)}`, { isQuiet: true })).address;
}

/**
 * Starts haproxy in front of several nodes, and returns its address. It takes turns, and sticks by a cookie as in
 * docs/guide/deploy-nodes.md.
 * @param {import("node:test").TestContext} t
 * @param {string[]} nodes
 */
export async function startStickyHaproxy(t, nodes) {
  const [folder, address] = [await makeFolder(), await holdAddress()];
  t.after(() => rm(folder, { recursive: true, force: true }));
  const lines = [
    "listen nodes",
    `bind ${address}`,
    "mode http",
    ...["connect", "client", "server"].map((name) => `timeout ${name} 75s`),
    "balance roundrobin",
    "cookie NODE insert indirect nocache",
    ...nodes.map((node, index) => `server node${index} ${node} cookie node${index}`),
  ];
  const path = join(folder, "haproxy.cfg");
  await writeFile(path, `${lines.join("\n")}\n`);
  await start(t, "haproxy", ["-db", "-q", "-f", path]).untilAccepts(portOf(address));
  return address;
}

/** Starts tinyproxy, a proxy for clients that supports CONNECT. Returns its address. */
export async function startTinyproxy(t, { name, password } = {}) {
  const [folder, address] = [await makeFolder(), await holdAddress()];
  t.after(() => rm(folder, { recursive: true, force: true }));
  const lines = [`Port ${address.split(":")[1]}`, "Listen 127.0.0.1", "LogLevel Critical"];
  if (name) lines.push(`BasicAuth ${name} ${password}`);
  const path = join(folder, "tinyproxy.conf");
  await writeFile(path, `${lines.join("\n")}\n`);
  await start(t, "tinyproxy", ["-d", "-c", path]).untilAccepts(portOf(address));
  return address;
}

/** The same with SOCKS5 and microsocks. */
export async function startMicrosocks(t, { name, password } = {}) {
  const address = await holdAddress();
  const who = name ? ["-u", name, "-P", password] : [];
  const args = ["-i", "127.0.0.1", "-p", address.split(":")[1], ...who];
  // microsocks logs every connection.
  await start(t, "microsocks", args, { isQuiet: true }).untilAccepts(portOf(address));
  return address;
}
