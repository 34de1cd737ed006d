import { generateId } from "ai";
import { useState } from "react";
import { createRoot } from "react-dom/client";
import useSWR from "swr";
import { cachedToken, Socket } from "wingbeat";
import { SocketProvider } from "wingbeat/react";

import { load, loadSession, post } from "./backend";
import { Conversation } from "./Conversation";

// The address names the chat, so that a reload or a second tab opens the same one.
const named = new URLSearchParams(location.search).get("chat") ?? "";
const chatId = /^[\w-]{1,64}$/.test(named) ? named : generateId();
history.replaceState(null, "", `?chat=${chatId}`);

const root = createRoot(document.getElementById("app") as HTMLElement);
const session = await loadSession(() => root.render(<p role="alert">The server can't be reached. Trying again…</p>));
const { user } = session;
// Each tab reloads when its session ends, and must not keep that user's drafts.
if (sessionStorage.getItem("user") !== user) sessionStorage.clear();
if (user) sessionStorage.setItem("user", user);
root.render(
  <SocketProvider user={user} createSocket={createSocket}>
    {user ? <App user={user} /> : <Login />}
  </SocketProvider>,
);

function createSocket() {
  const authToken = cachedToken(() => post("/api/token"), { user: user ?? "", onLogout: () => location.reload() });
  return new Socket(session.socketUrl, { authToken });
}

function App({ user }: { user: string }) {
  const { data: chats = [] } = useSWR<{ id: string; title: string }[]>("/api/chats", load);
  return (
    <>
      <header>
        <h1>AI chat</h1>
        <p>
          {session.model} · {user} · <SessionButton path="/api/logout" label="Log out" />
        </p>
      </header>
      <nav aria-label="Chats">
        <a className="new" href="/">
          New chat
        </a>
        {chats.map(({ id, title }) => (
          <a key={id} href={`?chat=${id}`} dir="auto" aria-current={id === chatId ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      <Conversation user={user} id={chatId} />
    </>
  );
}

// FAKE LOGIN: your real page asks for a password, or sends the user to an identity provider.
function Login() {
  return (
    <div className="login">
      <h1>AI chat</h1>
      <p>This example needs no password.</p>
      <SessionButton path="/api/login" body={{ user: "ann" }} label="Log in as Ann" />
      <SessionButton path="/api/login" body={{ user: "bob" }} label="Log in as Bob" />
    </div>
  );
}

/** Changes the session, and reloads the page so that nothing of the previous user stays in it. */
function SessionButton({ path, body, label }: { path: string; body?: object; label: string }) {
  const [hasFailed, setHasFailed] = useState(false);
  const change = () => post(path, body).then(() => location.reload(), () => setHasFailed(true));
  return (
    <button type="button" onClick={change}>
      {hasFailed ? `${label} (failed, try again)` : label}
    </button>
  );
}
