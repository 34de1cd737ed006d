"""Installs, builds and starts the AI chat. Ctrl-C stops it."""

import argparse
import json
import os
import secrets
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

if sys.version_info < (3, 11):  # noqa: UP036 (`python3` is older on many systems)
    sys.exit(f"error: expected Python 3.11 or later, found {sys.version.split()[0]}")

HERE = Path(__file__).resolve().parent
PYTHON = HERE / ".venv" / ("Scripts/python.exe" if os.name == "nt" else "bin/python")
RULES = ["--allow", "answer:{sub}:*", "--history", "answer:*"]
is_stopping = threading.Event()


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--port", type=int, default=8000, help="the port of the page (default: 8000)")
    # With a port that changed, tabs that stay open during a restart could not reconnect.
    parser.add_argument("--wingbeat-port", type=int, default=8001, help="the port of Wingbeat (default: 8001)")
    parser.add_argument("--build-only", action="store_true", help="install and build, but start nothing")
    options = parser.parse_args()
    if os.environ.get("MODEL_URL") and not os.environ.get("MODEL_NAME"):
        parser.error("MODEL_URL is set, so MODEL_NAME must name one of its models")

    wingbeat = find(os.environ.get("WINGBEAT_BINARY") or shutil.which("wingbeat") or build_wingbeat())
    build_example(wingbeat)
    return 0 if options.build_only else serve(wingbeat, options.port, options.wingbeat_port)


def find(program: str) -> str:
    path = shutil.which(program)
    if path is None:
        sys.exit(f"error: expected the program {program}, but it is not installed")
    return os.path.abspath(path)


def run(*command: str | Path) -> None:
    subprocess.run(command, cwd=HERE, check=True)


def build_wingbeat() -> str:
    command = [find("cargo"), "build", "--package", "wingbeat-cli", "--message-format", "json-render-diagnostics"]
    output = subprocess.run(command, cwd=HERE.parent.parent, check=True, stdout=subprocess.PIPE).stdout
    programs: list[str | None] = [json.loads(line).get("executable") for line in output.splitlines()]
    return next(program for program in programs if program)


def install(manifest: str, folder: str, *commands: list[str | Path]) -> None:
    """Runs the commands, unless `folder` was installed from the same manifest."""
    wanted = (HERE / manifest).read_bytes()
    installed = HERE / folder / ".installed"
    if installed.exists() and installed.read_bytes() == wanted:
        return
    print(f"Installing {manifest} into {HERE / folder}", flush=True)
    for command in commands:
        run(*command)
    installed.write_bytes(wanted)


def build_example(wingbeat: str) -> None:
    npm = find("npm")
    subprocess.run([wingbeat, "client", "--out", HERE / "vendor/wingbeat"], check=True, stdout=subprocess.DEVNULL)
    if not (HERE / "vendor/wingbeat/ai-sdk.d.ts").exists():
        sys.exit(f"error: {wingbeat} is too old for this example; update it, or set WINGBEAT_BINARY")
    pip: list[str | Path] = [PYTHON, "-m", "pip", "install", "--quiet", "--disable-pip-version-check"]
    install("requirements.txt", ".venv", [sys.executable, "-m", "venv", ".venv"], [*pip, "-r", "requirements.txt"])
    install("package-lock.json", "node_modules", [npm, "ci", "--ignore-scripts", "--no-audit", "--no-fund"])
    run(npm, "run", "--silent", "build")


def serve(wingbeat: str, port: int, wingbeat_port: int) -> int:
    """Runs Wingbeat and the backend until the backend ends, or a signal comes."""
    # Wingbeat reads each variable with its prefix as a setting, so it inherits none of them.
    env = {name: value for name, value in os.environ.items() if not name.startswith("WINGBEAT_")}
    env |= {"WINGBEAT_JWT_SECRET": secrets.token_hex(32), "WINGBEAT_API_KEY": secrets.token_hex(32)}
    command = [wingbeat, "serve", "--listen", f"127.0.0.1:{wingbeat_port}", *RULES]
    # In its own session, Wingbeat gets no Ctrl-C. So the backend can still end its answers when it shuts down.
    with subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True, start_new_session=True) as server:
        try:
            url = read_url(server)
            env |= {"WINGBEAT_URL": url, "WINGBEAT_SOCKET_URL": f"{url.replace('http', 'ws', 1)}/socket"}
            threading.Thread(target=report_end, args=[server], daemon=True).start()
            return run_backend(env, port)
        finally:
            is_stopping.set()
            server.kill()


def read_url(server: subprocess.Popen[str]) -> str:
    assert server.stdout
    for line in server.stdout:
        if line.startswith("listening on "):
            return line.split()[2]
    sys.exit("error: Wingbeat has ended before it listened; if its port is in use, pass --wingbeat-port")


def report_end(server: subprocess.Popen[str]) -> None:
    status = server.wait()
    if not is_stopping.is_set():
        print(f"error: Wingbeat has ended with status {status}; answers reach only the asking tab", file=sys.stderr)


def run_backend(env: dict[str, str], port: int) -> int:
    # Without the timeout, uvicorn would wait for each streaming response before it lets `api.close()` end the answers.
    options = ["--port", str(port), "--no-access-log", "--timeout-graceful-shutdown", "2"]
    with subprocess.Popen([PYTHON, "-m", "uvicorn", "backend.app:app", *options], cwd=HERE, env=env) as backend:
        try:
            return backend.wait()
        finally:
            backend.terminate()


if __name__ == "__main__":
    # These signals end the script as Ctrl-C does, so that it stops the programs that it has started.
    for name in ("SIGTERM", "SIGHUP"):
        if hasattr(signal, name):
            signal.signal(getattr(signal, name), lambda *_: sys.exit(0))
    try:
        sys.exit(main())
    except KeyboardInterrupt:
        pass
    except subprocess.CalledProcessError as error:
        sys.exit(f"error: {error}")
