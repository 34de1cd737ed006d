"""Runs the table of rules that the npm package must also pass."""

import copy
import json
from pathlib import Path

import pytest

from wingbeat.ai_sdk import _rules as rules
from wingbeat.ai_sdk._chunks import Verdict, is_approved_result, opening_chunks, provider_reason, public_chunk
from wingbeat.ai_sdk._draft import Draft
from wingbeat.ai_sdk._request import BadRequest, parse_ask, parse_stop

TABLE = json.loads((Path(__file__).parents[3] / "conformance/packages/answers/scenarios/rules.json").read_text())
NOW = TABLE.pop("now")
NEXT = TABLE.pop("next")


def refusal(parse, body):
    with pytest.raises(BadRequest) as caught:
        parse(body)
    return str(caught.value)


def asks(body, status, stored=None, error=None, chat=None, changed=None, removed=None):
    if status == 400:
        assert error in refusal(parse_ask, body)
        return
    accepted = rules.accept(rules.expire(stored, NOW), *parse_ask(body), NEXT["id"], NEXT["metadata"])
    assert accepted == chat
    if status == 200:
        changes = rules.changes_between(stored, accepted)
        assert changes == rules.Changes([message for message in chat if message["id"] in changed], removed)


def stops(body, answer=None, error=None):
    if error:
        assert error in refusal(parse_stop, body)
    else:
        assert parse_stop(body) == answer


def expiries(stored, chat):
    assert rules.expire(stored, NOW) == chat


def closes(message, ending, closed):
    assert rules.close(message, ending) == closed


def records(stored, message, chat):
    assert rules.record(stored, message) == chat


def openings(message, chunks):
    assert opening_chunks(message) == chunks


def chunks(message, chunk, sent, isStored):
    assert public_chunk(message, chunk) == sent
    assert is_approved_result(message, chunk) == isStored


def folds(message, chunks, folded):
    def fold():
        draft = Draft(message)
        for chunk in copy.deepcopy(chunks):
            draft.add(chunk)
        return draft.message()

    if folded:
        assert fold() == folded
    else:
        with pytest.raises(ValueError, match="expected"):
            fold()


def reasons(chunks, error, reason):
    verdict = Verdict()
    for chunk in chunks:
        verdict.add(chunk)
    # In Python, a provider's error is an exception.
    if error and any(chunk["type"] == "error" for chunk in chunks):
        assert provider_reason(error.get("code"), error.get("type"), error.get("status")) == reason
    else:
        assert verdict.failure() == reason


CHECKS = {it.__name__: it for it in (asks, stops, expiries, closes, records, openings, chunks, folds, reasons)}
CASES = [pytest.param(name, row, id=f"{name}: {row.pop('name')}") for name, rows in TABLE.items() for row in rows]


@pytest.mark.parametrize(("section", "row"), CASES)
def test_a_rule_holds_and_changes_no_argument(section, row):
    arguments = copy.deepcopy(row)
    CHECKS[section](**arguments)
    assert arguments == row
