// How `cargo xtask client-types` bundles the further entries for pages. Each is one file, and imports the other entries
// instead of including them, so that a page has only one copy of each.

const ENTRIES = /^\.\.?\/(wingbeat|stream)\.js$/;

/** Next.js needs the directive to let a server component import the provider. @type {Record<string, string>} */
const DIRECTIVES = { react: '\n"use client";' };

export default ["ai-sdk", "react", "stream", "testing"].map((entry) => ({
  cwd: import.meta.dirname,
  input: `${entry}.js`,
  external: ["@ai-sdk/react", "ai", "react", ENTRIES],
  output: {
    // A bundle has no JSDoc.
    banner: `// @ts-nocheck: generated from ${entry}.js; the types are in ${entry}.d.ts${DIRECTIVES[entry] ?? ""}`,
    comments: false,
  },
}));
