// Calls the backend's routes.

// FAKE LOGIN: the address names the user. Your real page sends its session cookie instead.
export const fakeUser = new URLSearchParams(location.search).get("user") === "bob" ? "bob" : "ann";
export const headers = { "X-Fake-User": fakeUser };

export async function request(path: string, method = "GET"): Promise<Response> {
  const response = await fetch(path, { method, headers });
  if (!response.ok) throw new Error(`${path} has returned ${response.status}.`);
  return response;
}

export async function load<T>(path: string): Promise<T> {
  return (await request(path)).json();
}
