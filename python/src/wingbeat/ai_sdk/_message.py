"""The AI SDK's UI messages, as JSON. This file does no IO."""

import json
from typing import Any, TypeAlias

Message: TypeAlias = dict[str, Any]
Part: TypeAlias = dict[str, Any]
UIChunk: TypeAlias = dict[str, Any]


def is_tool(part: Part) -> bool:
    return part["type"] == "dynamic-tool" or bool(part["type"].startswith("tool-"))


def is_approved(part: Part) -> bool:
    """Whether a call may run, and has no result yet."""
    return part.get("state") == "approval-responded" and bool(part["approval"].get("approved"))


def has_result(part: Part) -> bool:
    return part.get("state") in ("output-available", "output-error", "output-denied") and not part.get("preliminary")


def tool_name(part: Part) -> str:
    name: str = part["toolName"] if part["type"] == "dynamic-tool" else part["type"].removeprefix("tool-")
    return name


def well_formed(message: Message) -> Message:
    """Returns a copy that UTF-8 can encode. It joins the halves of a surrogate pair, and replaces a lone half."""
    text = json.dumps(message, ensure_ascii=False, allow_nan=False)
    copy: Message = json.loads(text.encode("utf-16-le", "surrogatepass").decode("utf-16-le", "replace"))
    return copy
