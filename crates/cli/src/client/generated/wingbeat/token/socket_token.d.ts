import type { Params } from "../params.js";
import type { Socket } from "../socket.js";
import type { TokenCall } from "./token_state.js";
export type Credentials = {
    params: Params;
    authToken: string | undefined;
    call: TokenCall;
};
export type TokenSettings = Readonly<Pick<Socket, "params" | "authToken" | "vsn" | "timeout" | "connectTimeoutMs" | "reconnectAfterMs" | "isConnected">>;
export type TokenActions = {
    /**
     * returns a test of whether the connection is still the present one
     */
    watchConnection: () => () => boolean;
    makeRef: () => string;
    sendReauth: (ref: string, payload: object) => void;
    ping: (callback: () => void) => void;
    reconnect: () => void;
    reconnectAsOtherUser: () => void;
    reportFailure: (cause: unknown) => void;
    /**
     * whether rejected joins wait for the renewal
     */
    hasWaitingJoins: () => boolean;
    /**
     * tells the joins that a renewal has ended
     */
    resumeJoins: (isRenewed: boolean, endsPauses: boolean) => void;
};
