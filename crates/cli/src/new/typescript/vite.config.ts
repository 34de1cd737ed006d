import { defineConfig, loadEnv } from "vite";

export default defineConfig(({ mode }) => {
  const target = `http://127.0.0.1:${loadEnv(mode, ".", "PORT").PORT ?? 4000}`;
  return {
    root: "page",
    server: {
      // The server accepts a socket only if `Origin` matches `Host`, so the proxy must pass on both unchanged. Do not
      // set `changeOrigin`, or write a target as a plain string, which sets it.
      proxy: {
        "/socket/": { target, ws: true },
        "^/(login|logout)$": { target },
      },
    },
  };
});
