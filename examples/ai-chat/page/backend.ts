// Calls the backend's routes.

const TIMEOUT_MS = 30_000;

/** The user that this tab shows. The backend returns 401 if the session cookie is no longer that user's. */
let user = "";

/** A request has failed. The message is for the user. */
export class RequestError extends Error {}

/** Has no time limit, because `SendQueue` sets its own. */
export async function fetchAsUser(input: RequestInfo | URL, init: RequestInit = {}): Promise<Response> {
  const headers = { "content-type": "application/json", "x-user": user };
  const response = await fetch(input, { ...init, headers });
  if (response.status === 401) location.reload();
  return response;
}

export async function request(input: RequestInfo | URL, init: RequestInit = {}): Promise<Response> {
  const signal = AbortSignal.any([AbortSignal.timeout(TIMEOUT_MS), ...(init.signal ? [init.signal] : [])]);
  const response = await fetchAsUser(input, { ...init, signal }).catch(() => {
    init.signal?.throwIfAborted();
    throw new RequestError("The server can't be reached. Check your connection.");
  });
  if (response.ok) return response;
  throw new RequestError(response.status === 409 ? await response.text() : "Something went wrong. Try again.");
}

export async function load<T>(path: string, signal?: AbortSignal): Promise<T> {
  return (await request(path, { signal })).json();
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
