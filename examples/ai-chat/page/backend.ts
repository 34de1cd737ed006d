// Calls the backend's routes.

const TIMEOUT_MS = 30_000;

/** The user that this tab shows. The backend returns 401 if the session cookie is no longer that user's. */
let user = "";

/** A request has failed. The message is for the user. */
export class RequestError extends Error {}

/** The time limit ends with the response's head, because an answer can stream for minutes. */
export async function request(input: RequestInfo | URL, init: RequestInit = {}): Promise<Response> {
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), TIMEOUT_MS);
  const signal = AbortSignal.any([timeout.signal, ...(init.signal ? [init.signal] : [])]);
  const headers = { "content-type": "application/json", "x-user": user };
  const response = await fetch(input, { ...init, headers, signal }).catch(() => init.signal?.throwIfAborted());
  clearTimeout(timer);
  if (!response) throw new RequestError("The server can't be reached. Check your connection.");
  if (response.status === 401) location.reload();
  // `useLiveChat` handles a 409, which says that another tab has changed the chat.
  if (response.ok || response.status === 409) return response;
  throw new RequestError(response.status === 429 ? await response.text() : `The server has failed with status ${response.status}.`);
}

export async function load<T>(path: string): Promise<T> {
  return (await request(path)).json();
}

export function post(path: string, body = {}): Promise<Response> {
  return request(path, { method: "POST", body: JSON.stringify(body) });
}

export type Session = { user: string | null; socketUrl: string; model: string };

/** Keeps trying until the backend answers. */
export async function loadSession(onFailure: () => void): Promise<Session> {
  for (;;) {
    const session = await load<Session>("/api/session").catch(onFailure);
    if (session) {
      user = session.user ?? "";
      return session;
    }
    await new Promise((resolve) => setTimeout(resolve, 2000));
  }
}
