// The code of a tab. Its bundle has one version of the AI SDK and of React.

import * as ai from "ai";
import { StrictMode } from "react";
import { createRoot } from "react-dom/client";
import { useLiveChat } from "wingbeat/ai-sdk";

export { Socket } from "wingbeat";
export { ai };

/** Shows a chat as an application would, and passes the hook's result of each render to the test. */
function Chat({ onRender, ...options }) {
  const chat = useLiveChat({ sendAutomaticallyWhen: ai.lastAssistantMessageIsCompleteWithApprovalResponses, ...options });
  onRender(chat);
  const showPart = (part, key) => {
    if (part.state !== "approval-requested") return part.type === "text" && part.text;
    const allow = () => chat.addToolApprovalResponse({ id: part.approval.id, approved: true });
    return <button key={key} type="button" onClick={allow}>Allow</button>;
  };
  const send = (event) => {
    event.preventDefault();
    chat.sendMessage({ text: event.currentTarget.elements.text.value });
  };
  return (
    <>
      {chat.messages.map((message) => <p key={message.id}>{message.parts.map(showPart)}</p>)}
      {chat.ending?.reason && <p role="status">This answer ended early ({chat.ending.reason}).</p>}
      <form onSubmit={send}>
        <input name="text" aria-label="Question" />
        {chat.isAnswering ? <button type="button" onClick={chat.stop}>Stop</button> : <button type="submit">Send</button>}
      </form>
    </>
  );
}

export function mount(element) {
  const root = createRoot(element);
  return {
    render: (props) => root.render(<StrictMode><Chat {...props} /></StrictMode>),
    unmount: () => root.unmount(),
  };
}
