import { Session } from "./session.js";
import type { ReactElement, ReactNode } from "react";
import type { Socket } from "../wingbeat.js";
import type { ConnectionState } from "./session.js";
export type SocketProviderProps = {
    /**
     * the ID of the logged-in user; without one, nothing connects
     */
    user: string | number | null | undefined;
    /**
     * called once for each login; it must not connect the socket
     */
    createSocket: () => Socket;
    children?: ReactNode;
};
/**
 * Keeps a socket connected for the hooks in its children. When `user` changes, it replaces the socket and remounts the
 * children, so that no state of one user remains for the next.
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
 * Returns the state of the connection, and renders the component when it changes.
 * @returns {ConnectionState}
 */
export declare function useConnectionState(): ConnectionState;
