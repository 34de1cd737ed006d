"""Turns the chunks of one answer into events for pages, and into a message to store. This file does no IO."""

import json
from collections.abc import Mapping
from typing import Any

from wingbeat._arguments import wrong_type
from wingbeat._json import Encoder, to_json
from wingbeat._lifecycle import Ending
from wingbeat.ai_sdk._chunks import Verdict, is_approved_result, opening_chunks, public_chunk
from wingbeat.ai_sdk._draft import Draft
from wingbeat.ai_sdk._message import Message, UIChunk, is_approved, tool_name
from wingbeat.ai_sdk._prompt import to_prompt
from wingbeat.ai_sdk._rules import with_metadata

# The SDK rejects null in all other fields, so a None there counts as absent.
_NULLABLE_FIELDS = ("data", "input", "output")
_STARTS_OF_OUTPUT = ("text-start", "reasoning-start")


class Writer:
    def __init__(self, message: Message, encoder: Encoder) -> None:
        self._base = message
        self._encoder = encoder
        self._draft = Draft(message)
        # Has only the results of approved calls.
        self._results = Draft(message)
        self._has_new_result = False
        self.verdict = Verdict()

    def open(self) -> bytes:
        chunks = opening_chunks(self._base)
        for chunk in chunks:
            self._draft.add(chunk)
        return b"".join(map(_event, chunks))

    def write(self, given: object) -> bytes:
        chunk = public_chunk(self._base, self._parse(given))
        events = b""
        # Unless new output has a step of its own, `sendAutomaticallyWhen` would send the tools' results forever.
        if chunk["type"] in _STARTS_OF_OUTPUT and self._draft.step_has_result:
            events = self.write({"type": "start-step"})
        events += _event(chunk)
        self._draft.add(chunk)
        self.verdict.add(chunk)
        if is_approved_result(self._base, chunk):
            self._results.add(chunk)
            self._has_new_result = True
        return events

    def take_results(self) -> Message | None:
        """Returns the message to store now, if an approved call has got its result."""
        if not self._has_new_result:
            return None
        self._has_new_result = False
        return self._results.message()

    def message(self, ending: Ending | None) -> Message:
        """The application's metadata can't replace that of the package."""
        own = self._base["metadata"]
        return with_metadata(self._draft.message(), answer=own["answer"], deadline=own["deadline"], ending=ending)

    def _parse(self, chunk: object) -> UIChunk:
        """Returns a copy with the values that pages get."""
        if not isinstance(chunk, Mapping) or not isinstance(chunk.get("type"), str):
            raise wrong_type("generate", "chunks that are dicts with a `type`", chunk)
        fields = {name: value for name, value in chunk.items() if value is not None or name in _NULLABLE_FIELDS}
        copy: UIChunk = json.loads(to_json(fields, self._encoder))
        return copy


class Turn:
    """What the `generate` function needs to write an answer.

    Attributes:
        approved: The tool calls that the user has just approved, each with its `toolCallId`, `toolName` and `input`.
            Run each, and yield a `tool-output-available` or `tool-output-error` chunk, which is stored immediately.
    """

    def __init__(self, messages: list[Message], writer: Writer) -> None:
        self._earlier = messages[:-1]
        self._writer = writer
        self.approved: list[dict[str, Any]] = [
            {"toolCallId": part["toolCallId"], "toolName": tool_name(part), "input": part.get("input")}
            for part in writer.message(None)["parts"]
            if is_approved(part)
        ]

    @property
    def messages(self) -> list[Message]:
        """The chat as UI messages. The last one is the answer's own, and includes the chunks so far."""
        return [*self._earlier, self._writer.message(None)]

    def prompt(self) -> list[Any]:
        """Return the chat so far as the `messages` of OpenAI's Chat Completions API.

        Call this method after you have yielded the results of tools, because a call is left out until it has a result
        or is denied. The prompt has text, the user's files and tool calls, but no reasoning or data parts. An answer
        that ended before any text appears as `(interrupted)`, because some models require the roles to alternate.
        """
        return to_prompt(self.messages)


def _event(chunk: UIChunk) -> bytes:
    return b"data: %b\n\n" % to_json(chunk)
