// Loads the production build of React, and `wingbeat/react` with it, in jsdom.

import { createRequire, registerHooks } from "node:module";

process.env.NODE_ENV = "production";

// The sources in `js` have no `node_modules` of their own.
registerHooks({
  resolve: (name, context, next) => next(name, name === "react" ? { ...context, parentURL: import.meta.url } : context),
});

// With `require`, the type check does not need the installed packages.
const load = createRequire(import.meta.url);
const { window } = new (load("jsdom").JSDOM)();
Object.assign(globalThis, { window, document: window.document });

export const { createElement, memo, useEffect, useState } = load("react");
export const { createRoot } = load("react-dom/client");
export const { SocketProvider, usePresence, useTopic } = await import("../../js/react.js");
