// How `cargo xtask client-types` bundles the further entries for pages. Each is one file, and imports the client instead
// of including it, so that a page has only one copy of the client.

const CLIENT = /^\.\.?\/wingbeat\.js$/;

/** Next.js needs the directive to let a server component import the provider. @type {Record<string, string>} */
const DIRECTIVES = { react: '\n"use client";' };

export default ["react", "stream", "testing"].map((entry) => ({
  cwd: import.meta.dirname,
  input: `${entry}.js`,
  external: ["react", CLIENT],
  output: {
    // A bundle has no JSDoc.
    banner: `// @ts-nocheck: generated from ${entry}.js; the types are in ${entry}.d.ts${DIRECTIVES[entry] ?? ""}`,
    comments: false,
  },
}));
