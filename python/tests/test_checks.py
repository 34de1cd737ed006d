"""The package rejects exactly what the real server rejects for its form."""

import json
import random

import pytest
import urllib3

from wingbeat import WingbeatError
from wingbeat.testing import FakeApi

NAME_PARTS = ["", "a", "f", "-", ":", "*", "{", "}", "é", "\n", "\ud83d", "phx_", "phoenix", "reauth", "x" * 1023]
STRINGS = ["", "[[[", "]]]", "}{", '"', "\\", '\\"]', "9" * 400]


def status_of_package(call, *arguments):
    try:
        call(*arguments)
    except WingbeatError as error:
        return error.status
    return 200


@pytest.fixture
def status_of_server(server):
    def post(route, body):
        return pool.urlopen("POST", f"/api/{route}", json.dumps(body)).status

    with urllib3.HTTPConnectionPool(
        "127.0.0.1", server.port, headers={"Authorization": f"Bearer {server.key}"}
    ) as pool:
        yield post


def test_names(status_of_server):
    choose = random.Random(1)
    fake = FakeApi()
    for _ in range(300):
        name = "".join(choose.choices(NAME_PARTS, k=choose.randint(1, 4)))
        for route, body, call in [
            ("broadcast", {"topic": name, "event": "e"}, fake.broadcast),
            ("broadcast", {"topic": "t:1", "event": name}, fake.broadcast),
            ("kick", {"id": name, "topic": name}, fake.kick),
        ]:
            assert status_of_package(call, *body.values()) == status_of_server(route, body), ascii(body)


def test_patterns_in_revocations(status_of_server):
    choose = random.Random(2)
    for _ in range(500):
        topic = "".join(choose.choices("{{}}*:a-z\n", k=choose.randint(1, 6)))
        # Without a user, the server checks the topic, but does not wait for a revocation.
        expected = status_of_server("revoke", {"ids": [], "topics": [topic]})
        assert status_of_package(FakeApi().revoke_topics, 7, topic) == expected, ascii(topic)


def test_the_depth_and_the_numbers_of_payloads(status_of_server):
    choose = random.Random(3)
    fake = FakeApi()
    for _ in range(200):
        value = choose.choice([1, 1, 10**308, -(10**309), 2 * 10**308, "9" * 400])
        for _ in range(choose.choice([1, 98, 99, 100])):
            text = choose.choice(STRINGS)
            value = choose.choice([[text, value], [[], value, text], {text: value}])
        message = {"topic": "t:1", "event": "e", "payload": {"value": value}}
        assert status_of_package(fake.broadcast, *message.values()) == status_of_server("broadcast", message)
        assert status_of_package(fake.batch, [message]) == status_of_server("batch", {"messages": [message]})


def test_an_empty_list_hides_no_mistake_in_another_argument():
    fake = FakeApi()
    assert status_of_package(fake.broadcast, [], "phx_close") == 400
    assert status_of_package(fake.broadcast, [], "e", "no object") == 400
    assert status_of_package(fake.revoke_topics, [], "doc:*") == 400


def test_repeated_ids_and_topics_count_once_in_a_revocation():
    fake = FakeApi()
    fake.revoke_topics([7, "7"] * 1000, ["t:1"] * 1001)
    assert fake.calls == [{"route": "revoke", "body": {"ids": ["7"], "topics": ["t:1"]}}]
