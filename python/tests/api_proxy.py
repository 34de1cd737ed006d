"""An HTTP proxy in front of the real server, which records requests and can misbehave."""

import contextlib
import http.client
import json
import queue
import threading
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

# The seconds after which a test counts as hanging.
PATIENCE = 60


@dataclass
class Request:
    path: str
    headers: dict
    body: bytes
    client_port: int

    @property
    def json(self):
        return json.loads(self.body)


class ApiProxy(ThreadingHTTPServer):
    """`intercept(request)` returns None to forward a request, or else the parts of a raw response."""

    request_queue_size = 256

    def __init__(self, upstream):
        super().__init__(("127.0.0.1", 0), _Handler)
        self.upstream = upstream
        self.url = f"http://127.0.0.1:{self.server_port}"
        self.intercept = lambda request: None
        self.requests = []
        self.closed = threading.Event()
        self._arrivals = queue.SimpleQueue()
        threading.Thread(target=self.serve_forever, args=[0.01], daemon=True).start()

    def record(self, request):
        self.requests.append(request)
        self._arrivals.put(request)

    def next_request(self):
        return self._arrivals.get(timeout=PATIENCE)

    def close(self):
        self.closed.set()
        self.shutdown()
        self.server_close()


def response(status, body=b"", headers=""):
    return [f"HTTP/1.1 {status} X\r\nContent-Length: {len(body)}\r\n{headers}\r\n".encode() + body]


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        request = Request(self.path, dict(self.headers), body, self.client_address[1])
        self.server.record(request)
        for part in self.server.intercept(request) or self._forward(request):
            self.wfile.write(part)

    do_GET = do_POST

    def handle(self):
        with contextlib.suppress(ConnectionError):
            super().handle()

    def _forward(self, request):
        with contextlib.closing(http.client.HTTPConnection(self.server.upstream)) as upstream:
            upstream.request(self.command, request.path, request.body or None, request.headers)
            answer = upstream.getresponse()
            return response(answer.status, answer.read())
