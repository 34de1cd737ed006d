// How `cargo xtask client-types` bundles the entries for backends. They share their modules, so that `FakeApi` and both
// kinds of `Api` have the same `WingbeatError`.

export default {
  cwd: import.meta.dirname,
  input: { backend: "backend.js", "backend-node": "backend-node.js", "backend/testing": "backend/testing.js" },
  external: /^node:/,
  output: {
    banner: "// @ts-nocheck: generated; the types are in the .d.ts files",
    chunkFileNames: "backend/[name].shared.js",
    comments: false,
  },
};
