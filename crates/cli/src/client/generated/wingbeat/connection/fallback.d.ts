export type Socket = import("../socket.js").Socket;
export type Transport = import("./transport.js").Transport;
export type Store = Pick<Storage, "getItem" | "setItem"> & Partial<Pick<Storage, "removeItem">>;
