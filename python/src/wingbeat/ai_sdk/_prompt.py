"""Converts UI messages to the messages of OpenAI's Chat Completions API. This file does no IO."""

import json
from collections.abc import Iterator
from typing import Any

from wingbeat.ai_sdk._message import Message, Part, has_result, tool_name

_DENIED = "The user did not approve this call."
_INTERRUPTED = "(interrupted)"


def to_prompt(messages: list[Message]) -> list[dict[str, Any]]:
    prompt: list[dict[str, Any]] = []
    for message in messages:
        if message["role"] == "assistant":
            for step in _steps(message["parts"]):
                prompt += _answer(step)
            continue
        # Some models require the roles to alternate.
        if message["role"] == "user" and prompt and prompt[-1]["role"] in ("user", "tool"):
            prompt.append({"role": "assistant", "content": _INTERRUPTED})
        prompt.append({"role": message["role"], "content": _content(message["parts"])})
    return prompt


def _content(parts: list[Part]) -> str | list[dict[str, Any]]:
    """Some servers take only a string, so a list is used only for files."""
    content = [_user_part(part) for part in parts if part["type"] in ("text", "file")]
    if all(part["type"] == "text" for part in content):
        return "\n\n".join(part["text"] for part in content)
    return content


def _user_part(part: Part) -> dict[str, Any]:
    if part["type"] == "text":
        return {"type": "text", "text": part["text"]}
    if part["mediaType"].startswith("image/"):
        return {"type": "image_url", "image_url": {"url": part["url"]}}
    return {"type": "file", "file": {"filename": part.get("filename", "file"), "file_data": part["url"]}}


def _steps(parts: list[Part]) -> Iterator[list[Part]]:
    """Yields the text and the calls of each response of the model. Providers reject a call that has no result."""
    step: list[Part] = []
    for part in parts:
        if part["type"] == "step-start" or (part["type"] == "text" and step and has_result(step[-1])):
            yield step
            step = []
        if part["type"] == "text" or has_result(part):
            step.append(part)
    yield step


def _answer(step: list[Part]) -> list[dict[str, Any]]:
    text = "".join(part["text"] for part in step if part["type"] == "text")
    content = text if text.strip() else None
    if calls := [part for part in step if has_result(part)]:
        return [{"role": "assistant", "content": content, "tool_calls": list(map(_call, calls))}, *map(_result, calls)]
    return [{"role": "assistant", "content": content}] if content else []


def _call(part: Part) -> dict[str, Any]:
    # The input of a call that has failed to parse is its text, and some providers take only an object.
    arguments = part["input"] if isinstance(part.get("input"), dict) else {}
    function = {"name": tool_name(part), "arguments": json.dumps(arguments, ensure_ascii=False)}
    return {"id": part["toolCallId"], "type": "function", "function": function}


def _result(part: Part) -> dict[str, Any]:
    result: object
    if part["state"] == "output-denied":
        result = " ".join([_DENIED, part.get("approval", {}).get("reason") or ""]).rstrip()
    else:
        result = part.get("errorText" if part["state"] == "output-error" else "output")
    content = result if isinstance(result, str) else json.dumps(result, ensure_ascii=False)
    return {"role": "tool", "tool_call_id": part["toolCallId"], "content": content}
