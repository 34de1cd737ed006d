"""Builds an assistant message from the AI SDK's UI message chunks, as a page does. This file does no IO."""

import copy
from typing import Any

from wingbeat.ai_sdk._message import Message, Part, UIChunk, has_result, is_tool, well_formed

# The chunks that are a part as they are.
_WHOLE_PARTS = ("custom", "file", "reasoning-file", "source-document", "source-url", "steering-message")
# The fields of a tool's part that each change of its state replaces.
_STATE_FIELDS = ("output", "errorText", "preliminary", "rawInput")
_APPROVAL_FIELDS = {
    "approvalId": "id",
    "approvalDescriptor": "descriptor",
    "inputSchemaInput": "inputSchemaInput",
    "isAutomatic": "isAutomatic",
    "reason": "requestReason",
    "signature": "signature",
}


class Draft:
    """The message that an answer is writing."""

    def __init__(self, message: Message) -> None:
        self._message = copy.deepcopy(message)
        self._parts: list[Part] = self._message["parts"]
        # The text and reasoning that is streaming, by type and ID. Adding each delta to a string would take O(n²).
        self._open: dict[tuple[str, str], tuple[Part, list[str]]] = {}

    @property
    def step_has_result(self) -> bool:
        """Whether the current step has the result of a tool that the application has run."""
        return any(has_result(part) and not part.get("providerExecuted") for part in self._step())

    def message(self) -> Message:
        self._join_deltas()
        return well_formed(self._message)

    def add(self, chunk: UIChunk) -> None:
        """Keeps the values of the chunk. Raises ValueError for a chunk that would make a page's stream fail."""
        kind = chunk["type"]
        if kind.startswith(("text-", "reasoning-")) and kind not in _WHOLE_PARTS:
            self._add_text(chunk)
        elif kind.startswith("tool-"):
            self._add_tool(chunk)
        elif kind.startswith("data-"):
            self._add_data(chunk)
        elif kind in _WHOLE_PARTS:
            self._parts.append(chunk)
        elif kind == "start-step":
            self._parts.append({"type": "step-start"})
        elif kind == "reset-step":
            self._join_deltas()
            self._open.clear()
            del self._parts[len(self._parts) - len(self._step()) :]
        elif kind in ("start", "finish", "message-metadata"):
            self._message["metadata"] = _merged(self._message["metadata"], _metadata(chunk))
        elif kind not in ("finish-step", "error", "abort"):
            raise _unknown(chunk)

    def _add_text(self, chunk: UIChunk) -> None:
        kind, _, action = chunk["type"].partition("-")
        key = (kind, _string(chunk, "id"))
        if action == "start":
            self._join_deltas()
            part = {"type": kind, "text": "", "state": "streaming"}
            if kind == "reasoning":
                part["id"] = chunk["id"]
            self._parts.append(part)
            self._open[key] = (part, [])
        elif action not in ("delta", "end"):
            raise _unknown(chunk)
        elif key not in self._open:
            raise ValueError(f"{chunk['type']}: expected a {kind}-start with the same id first, found none")
        part, deltas = self._open[key]
        if action == "delta":
            deltas.append(_string(chunk, "delta"))
        elif action == "end":
            part.update(text="".join(deltas), state="done")
            del self._open[key]
        part.update(_pick(chunk, "providerMetadata", "citations"))

    def _add_tool(self, chunk: UIChunk) -> None:
        match chunk["type"]:
            case "tool-input-start":
                _set_state(self._call_in_step(chunk), "input-streaming", chunk)
            case "tool-input-delta":
                # Nothing is kept, because a call is either completed by a later chunk or never stored.
                _string(chunk, "inputTextDelta")
                self._call(chunk)
            case "tool-input-available":
                _set_state(self._call_in_step(chunk), "input-available", chunk)
            case "tool-input-error":
                _string(chunk, "errorText")
                _set_state(self._call_in_step(chunk), "output-error", chunk)
            case "tool-approval-request":
                _string(chunk, "approvalId")
                approval = {name: chunk[field] for field, name in _APPROVAL_FIELDS.items() if field in chunk}
                self._call(chunk).update(state="approval-requested", approval=approval)
            case "tool-approval-response":
                part = self._approval(chunk)
                part["approval"].update(_pick(chunk, "approved", "reason"))
                _set_state(part, "approval-responded", chunk)
            case "tool-output-available":
                _set_state(self._call(chunk), "output-available", chunk)
            case "tool-output-error":
                _string(chunk, "errorText")
                _set_state(self._call(chunk), "output-error", chunk)
            case "tool-output-denied":
                self._call(chunk)["state"] = "output-denied"
            case _:
                raise _unknown(chunk)

    def _add_data(self, chunk: UIChunk) -> None:
        if chunk.get("transient"):
            return
        if "id" in chunk:
            for part in self._parts:
                if part["type"] == chunk["type"] and part.get("id") == chunk["id"]:
                    part["data"] = chunk.get("data")
                    return
        self._parts.append(chunk)

    def _step(self) -> list[Part]:
        starts = [index for index, part in enumerate(self._parts) if part["type"] == "step-start"]
        return self._parts[starts[-1] + 1 :] if starts else self._parts

    def _call_in_step(self, chunk: UIChunk) -> Part:
        """Some models use the same ID for the calls of different steps."""
        call_id = _string(chunk, "toolCallId")
        name = _string(chunk, "toolName")
        for part in self._step():
            if is_tool(part) and part["toolCallId"] == call_id:
                return part
        kind = {"type": "dynamic-tool", "toolName": name} if chunk.get("dynamic") else {"type": f"tool-{name}"}
        self._parts.append({**kind, "toolCallId": call_id})
        return self._parts[-1]

    def _call(self, chunk: UIChunk) -> Part:
        call_id = _string(chunk, "toolCallId")
        for part in reversed(self._parts):
            if is_tool(part) and part["toolCallId"] == call_id:
                return part
        raise ValueError(f"{chunk['type']}: expected a tool-input chunk with the same toolCallId first, found none")

    def _approval(self, chunk: UIChunk) -> Part:
        approval_id = _string(chunk, "approvalId")
        for part in self._parts:
            if is_tool(part) and part.get("approval", {}).get("id") == approval_id:
                return part
        raise ValueError(
            f"{chunk['type']}: expected a tool-approval-request with the same approvalId first, found none"
        )

    def _join_deltas(self) -> None:
        for part, deltas in self._open.values():
            part["text"] = "".join(deltas)


def _set_state(part: Part, state: str, chunk: UIChunk) -> None:
    for field in _STATE_FIELDS:
        part.pop(field, None)
    part.update(_pick(chunk, "input", "title", "toolMetadata", "providerExecuted", *_STATE_FIELDS), state=state)
    if "providerMetadata" in chunk:
        field = "resultProviderMetadata" if state.startswith("output-") else "callProviderMetadata"
        part[field] = chunk["providerMetadata"]


def _metadata(chunk: UIChunk) -> dict[str, Any]:
    metadata = chunk.get("messageMetadata", {})
    if not isinstance(metadata, dict):
        raise ValueError(f"{chunk['type']}: expected a dict as messageMetadata, found another type")  # noqa: TRY004
    return metadata


def _merged(old: Any, new: Any) -> Any:
    if isinstance(old, dict) and isinstance(new, dict):
        return old | {name: _merged(old.get(name), value) for name, value in new.items()}
    return new


def _pick(chunk: UIChunk, *fields: str) -> dict[str, Any]:
    return {field: chunk[field] for field in fields if field in chunk}


def _string(chunk: UIChunk, field: str) -> str:
    if isinstance(value := chunk.get(field), str):
        return value
    raise ValueError(f"{chunk['type']}: expected a string as {field}, found none")


def _unknown(chunk: UIChunk) -> ValueError:
    return ValueError(f"expected a type of the AI SDK's UI message stream, found {chunk['type']!r}")
