// The component that owns the socket, and the hooks that read from it.

import { createContext, createElement, useContext, useEffect, useState, useSyncExternalStore } from "react";

import { Session } from "./session.js";

/** @import { ReactElement, ReactNode } from "react" */
/** @import { Socket } from "../wingbeat.js" */
/** @import { ConnectionState } from "./session.js" */

/**
 * The props of `SocketProvider`.
 * @typedef {object} SocketProviderProps
 * @property {string | number | null | undefined} user The ID of the logged-in user. While it's `null` or `undefined`,
 *   the provider doesn't connect.
 * @property {() => Socket} createSocket Creates the socket, once for each login. It must not connect the socket.
 * @property {ReactNode} [children]
 */

/** The value is `null` without a user, and `undefined` outside a provider. */
const SessionContext = /* @__PURE__ */ createContext(/** @type {Session | null | undefined} */ (undefined));

/**
 * Keeps a socket connected for the hooks in its children.
 *
 * ```jsx
 * <SocketProvider user={userId} createSocket={() => new Socket("/socket", { authToken })}>
 *   <App />
 * </SocketProvider>
 * ```
 *
 * When a user logs out or is replaced, the provider discards the socket and remounts its children, so that one user's
 * state never reaches the next. When a user arrives after `null` or `undefined`, the children keep their state.
 * @param {SocketProviderProps} props
 * @returns {ReactElement}
 */
export function SocketProvider(props) {
  const user = props.user ?? null;
  // All objects would have the same key, so a change of the user would go unnoticed.
  if (!("user" in props) || (user !== null && typeof user !== "string" && typeof user !== "number")) {
    throw new TypeError(`expected an ID or null as the user of SocketProvider, found ${typeof props.user}`);
  }
  const id = user === null ? undefined : String(user);
  const createSession = () => (id === undefined ? null : new Session(id, props.createSocket));
  const [{ session, key }, setLogin] = useState(() => ({ session: createSession(), key: 0 }));
  // React discards the result of this render, and repeats it with the new state before it renders any child.
  if (session?.user !== id) setLogin({ session: createSession(), key: session ? key + 1 : key });
  return createElement(Login, { session, key }, props.children);
}

/** @param {{session: Session | null, children?: ReactNode}} props */
function Login({ session, children }) {
  useEffect(() => session?.connect(), [session]);
  return createElement(SessionContext.Provider, { value: session }, children);
}

export function useSession() {
  const session = useContext(SessionContext);
  if (session === undefined) throw new Error("expected a SocketProvider above each component that uses a hook of wingbeat/react");
  return session;
}

/**
 * Returns the provider's socket, or `null` without a user.
 * @returns {Socket | null}
 */
export function useSocket() {
  return useSession()?.socket() ?? null;
}

const neverChanges = () => () => {};

/**
 * Returns the state of the connection, and rerenders the component when it changes.
 *
 * The state is `"connecting"` until the first attempt ends, and then `"open"` or `"offline"`. Without a user, it's
 * `"offline"`.
 * @returns {ConnectionState}
 */
export function useConnectionState() {
  const session = useSession();
  /** @returns {ConnectionState} */
  const getFirstState = () => (session ? "connecting" : "offline");
  return useSyncExternalStore(session?.subscribe ?? neverChanges, session?.getState ?? getFirstState, getFirstState);
}
