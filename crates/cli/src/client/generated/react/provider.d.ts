import { Session } from "./session.js";
import type { ReactElement, ReactNode } from "react";
import type { Socket } from "../wingbeat.js";
import type { ConnectionState } from "./session.js";
export type SocketProviderProps = {
    /**
     * The ID of the logged-in user. While it's `null` or `undefined`,
     * the provider doesn't connect.
     */
    user: string | number | null | undefined;
    /**
     * Creates the socket, once for each login. It must not connect the socket.
     */
    createSocket: () => Socket;
    children?: ReactNode;
};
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
export declare function SocketProvider(props: SocketProviderProps): ReactElement;
export declare function useSession(): Session | null;
/**
 * Returns the provider's socket, or `null` without a user.
 * @returns {Socket | null}
 */
export declare function useSocket(): Socket | null;
/**
 * Returns the state of the connection, and rerenders the component when it changes.
 *
 * The state is `"connecting"` until the first attempt ends, and then `"open"` or `"offline"`. Without a user, it's
 * `"offline"`.
 * @returns {ConnectionState}
 */
export declare function useConnectionState(): ConnectionState;
