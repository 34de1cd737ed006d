export declare class Outage {
    /** Called before each WebSocket handshake. @param {string} url of the WebSocket */
    handleDial(url: string): void;
    /** Called when a connection has opened. Finds out whether requests work while the server is up. */
    handleOpen(): void;
    /**
     * Whether the server is known to be down, so that a handshake would only fail. Asks it after a failed handshake.
     * @param {string} url of the next WebSocket; the application may have chosen another server
     */
    lasts(url: string): false | Promise<boolean>;
}
