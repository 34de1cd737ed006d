"""The rules for an answer's chunks. This file does no IO.

The npm package has the same rules. Both must pass conformance/packages/answers/scenarios/rules.json.
"""

from wingbeat.ai_sdk._message import Message, UIChunk, is_approved

# Replaces an error, whose text may be confidential.
SAFE_ERROR: UIChunk = {"type": "error", "errorText": "An error occurred."}

_REASONS = {
    "context_length_exceeded": "context",
    "exceed_context_size_error": "context",
    "insufficient_quota": "quota",
    "401": "key",
    "404": "unknown_model",
    "429": "busy",
}


def opening_chunks(message: Message) -> list[UIChunk]:
    """Returns the chunks that precede the application's."""
    denied = [part for part in message["parts"] if part.get("state") == "approval-responded" and not is_approved(part)]
    return [
        {"type": "data-wingbeat", "data": {"answer": message["metadata"]["answer"]}, "transient": True},
        # A data part before `start` would otherwise become a message of its own.
        {"type": "start", "messageId": message["id"]},
        *({"type": "tool-output-denied", "toolCallId": part["toolCallId"]} for part in denied),
    ]


def public_chunk(message: Message, chunk: UIChunk) -> UIChunk:
    """Returns the application's chunk as pages get it."""
    if chunk["type"] == "start":
        return {**chunk, "messageId": message["id"]}
    return SAFE_ERROR if chunk["type"] == "error" else chunk


def is_approved_result(message: Message, chunk: UIChunk) -> bool:
    """Such a result is stored immediately. Text is not, because a page that joins later would show it twice."""
    if chunk["type"] not in ("tool-output-available", "tool-output-error") or chunk.get("preliminary"):
        return False
    decided = (part for part in message["parts"] if part.get("state") == "approval-responded")
    return any(part["toolCallId"] == chunk["toolCallId"] for part in decided)


def provider_reason(code: object, kind: object, status: object) -> str:
    """Returns the reason for a provider's error code, error type and HTTP status."""
    return _REASONS.get(str(code)) or _REASONS.get(str(kind)) or _REASONS.get(str(status), "model")


class Verdict:
    """Decides from an answer's chunks whether it is complete."""

    def __init__(self) -> None:
        self._types: set[str] = set()
        self._finish_reason: object = None
        self._has_content = False

    @property
    def has_ended(self) -> bool:
        return not self._types.isdisjoint(("abort", "error", "finish"))

    def add(self, chunk: UIChunk) -> None:
        self._types.add(chunk["type"])
        self._has_content = self._has_content or _is_content(chunk)
        if chunk["type"] == "finish":
            self._finish_reason = chunk.get("finishReason", "stop")

    def failure(self) -> str | None:
        """Returns why the answer is not complete, or None if it is."""
        if "abort" in self._types:
            return "timeout"
        if "error" in self._types:
            return "model"
        match self._finish_reason:
            case "length" | "content-filter" as reason:
                return str(reason)
            case "stop" | "tool-calls":
                return None if self._has_content else "empty"
        return "model"


def _is_content(chunk: UIChunk) -> bool:
    kind: str = chunk["type"]
    if kind == "text-delta":
        return bool(chunk["delta"].strip())
    return kind == "file" or kind.startswith("tool-") or (kind.startswith("data-") and not chunk.get("transient"))
