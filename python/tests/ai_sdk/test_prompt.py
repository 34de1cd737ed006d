import pytest

from wingbeat.ai_sdk._prompt import to_prompt

STEP = {"type": "step-start"}


def text(characters):
    return {"type": "text", "text": characters}


def tool(id, state, **fields):
    return {"type": "tool-pay", "toolCallId": id, "state": state, "input": {"sum": "5 €"}, **fields}


def message(role, *parts):
    return {"id": "m", "role": role, "parts": list(parts)}


def says(content, *ids):
    calls = [{"id": id, "type": "function", "function": {"name": "pay", "arguments": '{"sum": "5 €"}'}} for id in ids]
    return {"role": "assistant", "content": content} | ({"tool_calls": calls} if ids else {})


def result(id, content):
    return {"role": "tool", "tool_call_id": id, "content": content}


@pytest.mark.parametrize(
    ("parts", "expected"),
    [
        ([], []),
        ([STEP, text(" "), {"type": "reasoning", "text": "Hm"}, {"type": "data-a", "data": 1}], []),
        ([text("a"), text("b")], [says("ab")]),
        (
            [text("a"), tool("1", "output-available", output={"ok": True}), tool("2", "output-error", errorText="No")],
            [says("a", "1", "2"), result("1", '{"ok": true}'), result("2", "No")],
        ),
        (
            [tool("1", "output-available", output="x"), STEP, tool("2", "output-available", output=None), text("a")],
            [says(None, "1"), result("1", "x"), says(None, "2"), result("2", "null"), says("a")],
        ),
        (
            [tool("1", "output-denied", approval={"id": "p", "approved": False, "reason": "Too much."})],
            [says(None, "1"), result("1", "The user did not approve this call. Too much.")],
        ),
        (
            [text("a"), tool("1", "approval-requested"), tool("2", "output-available", output="", preliminary=True)],
            [says("a")],
        ),
    ],
)
def test_each_call_is_followed_by_its_result(parts, expected):
    assert to_prompt([message("assistant", *parts)]) == expected


@pytest.mark.parametrize("parts", [[], [text("")], [tool("1", "output-denied")]])
def test_a_question_always_follows_the_assistant(parts):
    prompt = to_prompt([message("user", text("a")), message("assistant", *parts), message("user", text("b"))])
    assert prompt[0] == {"role": "user", "content": "a"}
    assert prompt[-2:] == [says("(interrupted)"), {"role": "user", "content": "b"}]


def test_a_question_keeps_its_files():
    image = {"type": "file", "mediaType": "image/png", "url": "data:a"}
    document = {"type": "file", "mediaType": "application/pdf", "url": "data:b", "filename": "b.pdf"}
    [question] = to_prompt([message("user", text("a"), image, document, {"type": "data-a", "data": 1})])
    assert question["content"] == [
        text("a"),
        {"type": "image_url", "image_url": {"url": "data:a"}},
        {"type": "file", "file": {"filename": "b.pdf", "file_data": "data:b"}},
    ]
