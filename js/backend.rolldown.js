// How `cargo xtask client-types` bundles the entries for backends. They share their modules, so that `FakeApi`,
// `storedChat` and both kinds of `Api` have the same error classes.

export default {
  cwd: import.meta.dirname,
  input: {
    backend: "backend.js",
    "backend-node": "backend-node.js",
    "backend/testing": "backend/testing.js",
    "ai-sdk/backend": "ai-sdk/backend.js",
  },
  external: [/^node:/, "ai"],
  output: {
    banner: "// @ts-nocheck: generated; the types are in the .d.ts files",
    chunkFileNames: "backend/[name].shared.js",
    comments: false,
  },
};
