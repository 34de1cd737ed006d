"""Tests the HTTP API of the `wingbeat` program: with Schemathesis, with curl, and with the examples of its guide.

Prints a line for each test and, last, how many passed and failed, which `cargo xtask` reads. Environment:
WINGBEAT_BINARY names the program; with WINGBEAT_ALL the fuzzer runs for longer, with a random seed.
"""

import collections
import contextlib
import json
import os
import re
import subprocess
import sys
import tempfile
import traceback
import urllib.parse
import urllib.request
from pathlib import Path

HERE = Path(__file__).resolve().parent
DOCS = HERE.parents[2] / "docs"
KEY = "the-key-of-the-conformance-tests"
AUTHORIZATION = f"Authorization: Bearer {KEY}"
MESSAGE = {"topic": "chat:lobby", "event": "news", "payload": {}}

# No proxy of the caller's environment is used.
ENVIRONMENT = {"PATH": os.environ["PATH"], "WINGBEAT_API_KEY": KEY}
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def command(*arguments: str) -> list[str]:
    return [os.environ["WINGBEAT_BINARY"], *arguments, "--listen", "127.0.0.1:0"]


@contextlib.contextmanager
def start(*arguments, **variables):
    """Runs `wingbeat` with a command and its options, and yields the server's URL."""
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.DEVNULL}
    with subprocess.Popen(command(*arguments), env=ENVIRONMENT | variables, text=True, **streams) as server:
        try:
            yield re.fullmatch(r"listening on (https?://127\.0\.0\.1:\d+)\n", server.stdout.readline())[1]
        finally:
            server.kill()


def run(arguments, **options):
    """Returns the output of a program that must succeed."""
    ended = subprocess.run(arguments, env=ENVIRONMENT, capture_output=True, timeout=900, check=False, **options)
    # The fuzzer repeats whole requests in its report.
    assert ended.returncode == 0, re.sub(r"(.{500}).+", r"\1..", (ended.stdout + ended.stderr).decode())
    return ended.stdout.decode()


def curl(url, *arguments, body=MESSAGE):
    """Posts `body`, and returns the HTTP version, the status and the body of the response."""
    data = body if isinstance(body, bytes) else json.dumps(body).encode()
    fixed = ["curl", "-q", "-sS", "-m", "20", "-w", "\n%{http_version} %{http_code}", "--data-binary", "@-"]
    text, last = run([*fixed, url, *arguments], input=data).rsplit("\n", 1)
    return (*last.split(), text)


def fetch(url, body=None, media_type="application/json"):
    data = None if body is None else json.dumps(body).encode()
    with OPENER.open(urllib.request.Request(url, data, {"content-type": media_type}), timeout=20) as response:
        return json.load(response)


def join_lobby(url):
    """Joins with long polling, and yields the event and the payload of each message."""
    token = fetch(f"{url}/login", {"name": "ada"})["token"]
    session = fetch(f"{url}/socket/longpoll?vsn=2.0.0&token={urllib.parse.quote(token)}")["token"]
    target = f"{url}/socket/longpoll?vsn=2.0.0&token={urllib.parse.quote(session)}"
    fetch(target, ["1", "1", "chat:lobby", "phx_join", {}], "application/x-ndjson")
    while messages := fetch(target).get("messages"):
        yield from (tuple(json.loads(message)[3:]) for message in messages)


def next_of(heard, *events):
    return next(message for message in heard if message[0] in events)


def test_the_examples_of_the_guide_reach_a_client():
    guide = (DOCS / "guide/publishing.md").read_text()
    commands = re.findall(r"```sh\n(.*?)```", guide, re.DOTALL)
    [error] = re.findall(r'```json\n(\{"error".*?)\n```', guide, re.DOTALL)
    with start("demo") as url:
        heard = join_lobby(url)
        next_of(heard, "presence_state")
        for example, expected in zip(commands, ['{"sent":1}', '{"sent":2}'], strict=True):
            code, count = re.subn(r"http://127\.0\.0\.1:4000", url, example)
            assert count == 1, code
            assert run(["sh", "-c", code]) == expected
        expected = [("news", {"text": "hello"}), ("progress", {"percent": 50}), ("progress", {"percent": 100})]
        assert [next_of(heard, "news", "progress") for _ in expected] == expected
        wrong = {"messages": [MESSAGE, MESSAGE, MESSAGE | {"payload": "hello"}]}
        assert curl(f"{url}/api/batch", "-H", AUTHORIZATION, body=wrong)[1:] == ("400", error)


def test_bodies_as_curl_sends_them_over_tls_and_both_versions_of_http():
    large = json.dumps(MESSAGE | {"payload": {"pad": "x" * 300_000}}).encode()
    # The certificate is one that this server has just made.
    with start("serve", "--public", "chat:*", "--dev-cert") as url:
        for flag, version in [("--http1.1", "1.1"), ("--http2", "2")]:
            post = [f"{url}/api/broadcast", "-k", flag]
            for header in ["Content-Type:", "Transfer-Encoding: chunked", "Expect: 100-continue"]:
                answer = curl(*post, "-H", AUTHORIZATION, "-H", header, body=b"\xef\xbb\xbf" + large)
                assert answer == (version, "200", '{"sent":1}'), (header, answer)
            for arguments, status, field in [([], "401", "Authorization"), (["-H", AUTHORIZATION], "413", "body")]:
                answer = curl(*post, *arguments, body=large * 2)
                assert (answer[1], json.loads(answer[2])["field"]) == (status, field), answer


def test_the_variable_has_no_key_or_two_or_a_short_one():
    with start("demo", WINGBEAT_API_KEY="") as url:
        assert curl(f"{url}/api/broadcast", "-H", "Authorization: Bearer ")[1:] == ("404", "")
    with start("demo", WINGBEAT_API_KEY=f"{KEY}, next-{KEY}", WINGBEAT_API_RATE="2/min") as url:
        keys = ["wrong", KEY, f"next-{KEY}", KEY]
        statuses = [curl(f"{url}/api/broadcast", "-H", f"Authorization: Bearer {key}")[1] for key in keys]
        assert statuses == ["401", "200", "200", "429"], statuses
        assert json.loads(curl(f"{url}/api/broadcasts")[2])["error"] == "not_found"
    variables = ENVIRONMENT | {"WINGBEAT_API_KEY": "short"}
    ended = subprocess.run(command("demo"), env=variables, capture_output=True, text=True, timeout=20, check=False)
    assert ended.returncode != 0 and "WINGBEAT_API_KEY: expected at least 16 characters" in ended.stderr, ended


def test_it_does_not_share_a_path_or_a_key_with_supabase():
    with start("serve", "--supabase", "--supabase-secret-key", "sb_secret_1") as url:
        routes = [("/api/batch", KEY, "200"), ("/realtime/v1/api/broadcast", "sb_secret_1", "202")]
        for path, own, status in routes:
            for key in [KEY, "sb_secret_1"]:
                answer = curl(url + path, "-H", f"Authorization: Bearer {key}", body={"messages": [MESSAGE]})
                assert answer[1] == (status if key == own else "401"), (path, key, answer)


def fuzz(url: str, routes: list[str], examples: int) -> collections.Counter[tuple[str, int]]:
    """Runs Schemathesis, and counts its calls by path and status."""
    effort = [f"{20 * examples}"] if "WINGBEAT_ALL" in os.environ else [f"{examples}", "--seed", "1"]
    with tempfile.TemporaryDirectory() as folder:
        fuzzer = [Path(sys.executable).with_name("schemathesis"), "--config-file", HERE / "schemathesis.toml"]
        fuzzer += ["run", DOCS / "openapi.yaml", "--url", url, *(f"--include-path=/api/{route}" for route in routes)]
        options = ["--header", AUTHORIZATION, "--checks", "all", "--phases", "examples,coverage,fuzzing", "--no-color"]
        run([*fuzzer, *options, "--max-examples", *effort, "--report-har-path", "calls.har"], cwd=folder)
        calls = json.loads(Path(folder, "calls.har").read_text())["log"]["entries"]
    seen = collections.Counter(
        (urllib.parse.urlsplit(call["request"]["url"]).path, call["response"]["status"]) for call in calls
    )
    print(f"{len(calls)} requests: {sorted(seen.items())}")
    return seen


def test_schemathesis_finds_no_5xx_and_no_response_that_differs_from_the_file():
    routes = ["broadcast", "batch", "disconnect", "kick", "presence"]
    with start("demo") as url:
        # The example of the file then lists somebody.
        next_of(join_lobby(url), "presence_state")
        seen = fuzz(url, routes, 50)
    # The chat lacks the other routes.
    with start("serve", "--history", "answer:*", WINGBEAT_JWT_SECRET=KEY) as url:
        ask = {"topic": "answer:7:chat", "event": "piece", "payload": {"answer": "0" * 20}}
        assert curl(f"{url}/api/broadcast", "-H", AUTHORIZATION, body=ask)[1] == "200"
        seen += fuzz(url, ["answers"], 30)
    routes.append("answers")
    # Each revocation takes a second.
    if "WINGBEAT_ALL" in os.environ:
        with start("serve", "--history", "chat:*", WINGBEAT_JWT_SECRET=KEY) as url:
            seen += fuzz(url, ["revoke", "topic", "user"], 3)
        routes += ["revoke", "topic"]
    # A fuzzer that gets only 401 or 429 would pass all checks.
    for route in routes:
        assert seen[f"/api/{route}", 200] >= 20 and seen[f"/api/{route}", 400] >= 5, route
    assert not any(status == 429 or status >= 500 for _, status in seen)


def main():
    tests = {name: test for name, test in globals().items() if name.startswith("test_")}
    failed = 0
    for name, test in tests.items():
        try:
            test()
            print(f"ok {name}")
        except AssertionError:
            failed += 1
            print(f"FAILED {name}: {traceback.format_exc()}")
    print(f"{len(tests) - failed} passed, {failed} failed")
    return failed == 0


sys.exit(0 if main() else 1)
