export type Socket = import("../socket.js").Socket;
