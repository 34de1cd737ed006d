"""The rules by which a stored chat changes. This file does no IO, and never changes its arguments.

The npm package has the same rules. Both must pass conformance/packages/answers/scenarios/rules.json.
"""

import math
from dataclasses import dataclass
from typing import Any

from wingbeat._lifecycle import Ending
from wingbeat.ai_sdk._message import Message, Part, is_approved

_MAY_HAVE_RUN = "The answer ended before this tool's result was stored. The tool may have run."
_SUPERSEDED = Ending(end="stopped", reason="superseded")
_LOST = Ending(end="failed", reason="lost")


@dataclass(frozen=True)
class Changes:
    """How a chat differs from the version that `load` has returned.

    Attributes:
        changed: The new and the changed messages, in the chat's order. A message never changes its position.
        removed: The IDs of the messages that an edit or a regeneration has removed.
    """

    changed: list[Message]
    removed: list[str]


def latest_answer(messages: list[Message]) -> str | None:
    """Returns None for an empty chat, or one from before Wingbeat."""
    metadata = _metadata(messages[-1]) if messages else {}
    return metadata.get("answer") if "ending" in metadata else None


def is_running(message: Message) -> bool:
    metadata = _metadata(message)
    return "ending" in metadata and metadata["ending"] is None


def with_metadata(message: Message, **fields: Any) -> Message:
    return {**message, "metadata": _metadata(message) | fields}


def expire(messages: list[Message], now_ms: int) -> list[Message]:
    """Ends a running answer whose worker has missed its deadline."""
    if messages and is_running(messages[-1]) and now_ms > _metadata(messages[-1]).get("deadline", -math.inf):
        return [*messages[:-1], close(messages[-1], _LOST)]
    return messages


def accept(
    stored: list[Message], seen: str | None, sent: Message, new_id: str, metadata: dict[str, Any]
) -> list[Message] | None:
    """Returns the chat, which ends with the message that the new answer writes, or None if the request is outdated."""
    if latest_answer(stored) != seen:
        return None
    position = next((index for index, message in enumerate(stored) if message["id"] == sent["id"]), len(stored))
    if position < len(stored) and stored[position]["role"] != sent["role"]:
        return None
    if sent["role"] == "user":
        # A question, an edit and a regeneration are the same change.
        earlier = [close(message, _SUPERSEDED) for message in stored[:position]]
        parts = _kept_parts(stored[position:], sent)
        return [*earlier, sent, {"id": new_id, "role": "assistant", "parts": parts, "metadata": metadata}]

    if not stored or position != len(stored) - 1 or is_running(stored[-1]):
        return None
    last = stored[-1]
    if (ending := _metadata(last).get("ending")) and ending["end"] != "ok":
        return None
    replies = {part["toolCallId"]: part for part in sent["parts"]}
    parts = [_with_reply(part, replies.get(part.get("toolCallId"), {})) for part in last["parts"]]
    return [*stored[:-1], with_metadata({**last, "parts": parts}, **metadata)]


def record(stored: list[Message], written: Message) -> list[Message] | None:
    """Returns the chat with what a worker has written, or None if the chat has no use for it."""
    answer = written["metadata"]["answer"]
    ending = written["metadata"]["ending"]
    position = next((index for index, message in enumerate(stored) if _metadata(message).get("answer") == answer), None)
    # An edit or a regeneration has removed the message.
    if position is None:
        return None
    # A slow write from the middle of the answer must not undo its end.
    if ending is None and not is_running(stored[position]):
        return None
    can_continue = ending is None or (ending["end"] == "ok" and position == len(stored) - 1)
    return [*stored[:position], written if can_continue else close(written, _SUPERSEDED), *stored[position + 1 :]]


def close(message: Message, ending: Ending) -> Message:
    """Leaves nothing open in a message that will never continue. `ending` applies only if its answer is running."""
    if message["role"] != "assistant":
        return message
    parts = [_closed(part) for part in message["parts"] if part.get("state") != "input-streaming"]
    closed = {**message, "parts": parts}
    return with_metadata(closed, ending=ending.copy()) if is_running(message) else closed


def changes_between(before: list[Message], after: list[Message]) -> Changes:
    changed = [message for index, message in enumerate(after) if before[index : index + 1] != [message]]
    kept = {message["id"] for message in after}
    return Changes(changed, [message["id"] for message in before if message["id"] not in kept])


def _metadata(message: Message) -> dict[str, Any]:
    """A question's metadata comes from the page, so it never counts."""
    metadata = message.get("metadata")
    return metadata if message["role"] == "assistant" and isinstance(metadata, dict) else {}


def _kept_parts(replaced: list[Message], question: Message) -> list[Part]:
    """Returns the parts with which the answer to a question starts.

    If the question is repeated, these are the earlier answer's parts up to the last tool that has run, so that the
    model doesn't call it again. Only a finished answer without an approved tool starts from nothing.
    """
    if len(replaced) < 2 or replaced[1]["role"] != "assistant" or _content(replaced[0]) != _content(question):
        return []
    earlier = replaced[1]
    closed = close(earlier, _SUPERSEDED)
    ending = _metadata(earlier).get("ending")
    is_finished = closed == earlier and (not ending or ending["end"] == "ok")
    calls = {index: part for index, part in enumerate(closed["parts"]) if _has_run(part)}
    if not calls or (is_finished and not any(call.get("approval") for call in calls.values())):
        return []
    return [part for part in closed["parts"][: max(calls) + 1] if part.get("state") != "output-denied"]


def _content(question: Message) -> list[object]:
    """A question from before Wingbeat may have fields that a request loses."""
    return [part.get("text", part.get("url", part.get("data"))) for part in question["parts"]]


def _has_run(part: Part) -> bool:
    """Ignores a provider's own tools, such as a search, unless they needed an approval."""
    if part.get("providerExecuted") and not part.get("approval"):
        return False
    return part.get("state") in ("output-available", "output-error")


def _with_reply(part: Part, reply: Part) -> Part:
    """Takes only two things from the page: a decision, or the result of a tool that runs there."""
    state = reply.get("state")
    if part.get("state") == "approval-requested":
        if state != "approval-responded" or reply["approval"]["id"] != part["approval"]["id"]:
            return part
        approval = part["approval"] | {"approved": reply["approval"]["approved"]}
        if (reason := reply["approval"].get("reason")) is not None:
            approval["reason"] = reason
        return {**part, "state": state, "approval": approval}
    # A complete answer has run all of the backend's tools, so a call that still lacks its result is the page's.
    if not _awaits_result(part) or part.get("providerExecuted"):
        return part
    if state == "output-available":
        return {**part, "state": state, "output": reply.get("output")}
    if state == "output-error":
        return {**part, "state": state, "errorText": reply["errorText"]}
    return part


def _awaits_result(part: Part) -> bool:
    return part.get("state") == "input-available" or is_approved(part)


def _closed(part: Part) -> Part:
    state = part.get("state")
    if state == "streaming":
        return {**part, "state": "done"}
    if _awaits_result(part) or part.get("preliminary"):
        call = {field: value for field, value in part.items() if field not in ("output", "preliminary")}
        return {**call, "state": "output-error", "errorText": _MAY_HAVE_RUN}
    if state == "approval-requested" and part["approval"].get("isAutomatic"):
        # The backend decides such a request itself, and may have run the tool before its decision was read.
        call = {field: value for field, value in part.items() if field != "approval"}
        return {**call, "state": "output-error", "errorText": _MAY_HAVE_RUN}
    if state in ("approval-requested", "approval-responded"):
        return {**part, "state": "output-denied", "approval": part["approval"] | {"approved": False}}
    return part
