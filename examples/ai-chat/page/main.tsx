import { generateId } from "ai";
import { createRoot } from "react-dom/client";
import useSWR from "swr";

import { fakeUser, load } from "./backend";
import { Conversation } from "./Conversation";
import { session } from "./socket";

const addressOf = (chat: string) => `?${new URLSearchParams({ user: fakeUser, chat })}`;

// The address names the chat, so that a reload or a second tab opens the same one.
const named = new URLSearchParams(location.search).get("chat") ?? "";
const chatId = /^[\w-]{1,64}$/.test(named) ? named : generateId();
history.replaceState(null, "", addressOf(chatId));

function App() {
  const { data: chats = [] } = useSWR<{ id: string; title: string }[]>("/api/chats", load);
  return (
    <>
      <header>
        <h1>AI chat</h1>
        <p>
          {session.model} · fake login: {session.user}
        </p>
      </header>
      <nav aria-label="Chats">
        <a className="new" href={`?user=${fakeUser}`}>
          New chat
        </a>
        {chats.map(({ id, title }) => (
          <a key={id} href={addressOf(id)} dir="auto" aria-current={id === chatId ? "page" : undefined}>
            {title}
          </a>
        ))}
      </nav>
      <Conversation id={chatId} />
    </>
  );
}

createRoot(document.getElementById("app") as HTMLElement).render(<App />);
