// The form in which the user writes or edits a question.

import type { ChangeEvent, KeyboardEvent, ReactNode, SubmitEvent } from "react";

const MAX_QUESTION_LENGTH = 4000;

type Props = {
  label: string;
  text: string;
  onChange: (text: string) => void;
  action: string;
  canSubmit: boolean;
  onSubmit: (question: string) => void;
  children: ReactNode;
};

export function Field({ label, text, onChange, action, canSubmit, onSubmit, children }: Props) {
  const question = text.trim();
  const excess = question.length - MAX_QUESTION_LENGTH;
  const isReady = canSubmit && question !== "" && excess <= 0;

  const change = (event: ChangeEvent<HTMLTextAreaElement>) => onChange(event.target.value);

  function submit(event: SubmitEvent | KeyboardEvent) {
    event.preventDefault();
    if (isReady) onSubmit(question);
  }

  function submitOnEnter(event: KeyboardEvent) {
    if (event.key === "Enter" && !event.shiftKey && !event.nativeEvent.isComposing) submit(event);
  }

  return (
    <form onSubmit={submit}>
      {excess > 0 && <p role="alert">This question is too long. Remove {excess} of its {question.length} characters.</p>}
      <textarea aria-label={label} placeholder="Ask a question" dir="auto" rows={1} value={text} onChange={change} onKeyDown={submitOnEnter} />
      {children}
      <button type="submit" className="primary" disabled={!isReady}>{action}</button>
    </form>
  );
}
