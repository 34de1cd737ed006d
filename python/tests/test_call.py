"""The retry rules, with a simulated clock. The timeout is 10 s."""

import pytest
from clients import failure

from wingbeat import _operations as operations
from wingbeat._call import Call
from wingbeat._health import Health
from wingbeat._outcome import NoResponse, Response
from wingbeat._settings import Settings

OK = Response(200, None, b"{}")
LIMITED = Response(429, "1", b'{"error":"rate_limited","field":null,"message":"too many calls"}')
UNAVAILABLE = Response(503, None, b'{"error":"unavailable","field":null,"message":"no broker"}')


@pytest.fixture
def health():
    return Health(Settings("http://127.0.0.1", "key", 10, None))


def begin(health, now, operation=None, created_at=None):
    operation = operation or operations.broadcast("t:1", "e", None, None)
    call = Call(health, operation, now if created_at is None else created_at)
    call.begin(now, has_waited=created_at is not None)
    return call


def send(call, now):
    attempt = call.poll(now)
    assert attempt.may_send()
    return attempt


def succeed(health, now):
    attempt = send(begin(health, now), now)
    attempt.finish(OK, now)
    return attempt


def time_out(health, now):
    call = begin(health, now)
    send(call, now)
    return failure(call.poll, now + 10)


@pytest.mark.parametrize("winner", [0, 1])
def test_a_stalled_attempt_is_repeated_on_a_new_connection_and_either_response_counts(health, winner):
    call = begin(health, 0)
    attempts = [send(call, 0)]
    assert call.poll(4.9) is None
    attempts.append(send(call, 5))
    assert attempts[1].generation > attempts[0].generation
    assert attempts[1].request is attempts[0].request
    attempts[winner].finish(OK, 9)
    call.poll(9)
    assert call.is_done


def test_a_stalled_attempt_still_counts_after_its_retry_has_failed(health):
    call = begin(health, 0)
    first = send(call, 0)
    send(call, 5).finish(Response(503, "60", b""), 6)
    assert call.poll(6) is None
    first.finish(OK, 9)
    call.poll(9)
    assert call.is_done


def test_calls_that_stall_together_replace_the_connections_once(health):
    calls = [begin(health, 0) for _ in range(3)]
    for call in calls:
        send(call, 0)
    assert len({send(call, 5).generation for call in calls}) == 1


def test_no_connection_is_used_after_thirty_seconds(health):
    first, second, third = (succeed(health, now).generation for now in [0, 29, 30])
    assert first == second < third


def test_an_attempt_that_connects_after_the_error_is_not_sent(health):
    call = begin(health, 0)
    attempt = call.poll(0)
    error = failure(call.poll, 10)
    assert "was never sent" in str(error)
    assert not error.maybe_done
    assert not attempt.may_send()


def test_an_outage_shortens_all_calls_but_removals(health):
    assert time_out(health, 0).maybe_done
    broadcast = begin(health, 20)
    kick = begin(health, 20, operations.kick(7, "t:1"))
    send(broadcast, 20)
    send(kick, 20)
    assert failure(broadcast.poll, 21).code == "timeout"
    assert kick.poll(24) is None


@pytest.mark.parametrize("sign_of_life", [lambda probe: probe.finish(OK, 25), lambda probe: probe.may_send()])
def test_one_probe_outlives_its_call_and_ends_the_outage(health, sign_of_life):
    time_out(health, 0)
    calls = [begin(health, 20), begin(health, 20)]
    probe, other = (call.poll(20) for call in calls)
    assert (probe.deadline, other.deadline) == (30, 21)
    for call in calls:
        failure(call.poll, 21)
    sign_of_life(probe)
    assert begin(health, 26).poll(26).deadline == 36


@pytest.mark.parametrize(("result", "is_outage"), [(UNAVAILABLE, True), (NoResponse("reset"), True), (LIMITED, False)])
def test_a_rate_limit_is_no_outage(health, result, is_outage):
    call = begin(health, 0)
    send(call, 0).finish(result, 9.99)
    failure(call.poll, 9.99)
    assert health.is_outage(10) == is_outage


def test_a_timeout_is_no_outage_while_other_calls_succeed(health):
    call = begin(health, 0)
    send(call, 0)
    succeed(health, 9)
    failure(call.poll, 10)
    assert not health.is_outage(10)


def test_the_wait_for_a_place_counts_only_in_an_outage(health):
    assert begin(health, 100, created_at=0).poll(100).deadline == 110
    time_out(health, 100)
    error = failure(begin(health, 110, created_at=100).poll, 110)
    assert (error.code, error.maybe_done) == ("timeout", False)
    assert "was never sent" in str(error)


@pytest.mark.parametrize("operation", [lambda: None, lambda: operations.revoke(7)], ids=["broadcast", "removal"])
def test_an_outage_from_before_a_burst_does_not_expire_its_calls(health, operation):
    time_out(health, 0)
    assert begin(health, 40, operation(), created_at=20).poll(40)


def test_a_call_gets_its_full_timeout_back_when_the_server_responds_to_another(health):
    time_out(health, 0)
    call = begin(health, 20)
    attempt = send(call, 20)
    succeed(health, 20.5)
    assert call.poll(21) is None
    attempt.finish(OK, 24)
    call.poll(24)
    assert call.is_done


def test_a_timeout_from_a_minute_ago_shortens_no_call(health):
    time_out(health, 0)
    assert [begin(health, now).poll(now).is_probe for now in [70, 69]] == [False, True]


@pytest.mark.parametrize(("created_at", "limit"), [(0, 60), (None, 10)], ids=["in a burst", "alone"])
def test_a_rate_limit_extends_only_the_calls_of_a_burst(health, created_at, limit):
    call = begin(health, 0, created_at=created_at)
    for now in range(0, limit - 2, 3):
        succeed(health, now)
        send(call, now).finish(LIMITED, now)
        assert call.poll(now) is None
    assert failure(call.poll, limit).code == "rate_limited"


def test_a_call_that_a_blocked_event_loop_kept_from_starting_gets_its_whole_timeout(health):
    call = begin(health, 0)
    call.poll(0)
    call.handle_wake(20)
    assert call.poll(20) is None
    assert call.poll(25).deadline == 30


def test_a_blocked_event_loop_does_not_use_up_the_timeout(health):
    call = begin(health, 0)
    first = send(call, 0)
    call.handle_wake(20)
    call.poll(20)
    first.finish(OK, 21)
    call.poll(21)
    assert call.is_done
