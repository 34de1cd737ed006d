"""Serves a stored chat with a framework. The arguments are the framework, ASGI or WSGI, and the class of the API."""

import asyncio
import socket
import sys

import uvicorn
from asgiref.sync import sync_to_async
from chat_kit import Database, say
from werkzeug.serving import make_server

from wingbeat import testing
from wingbeat.ai_sdk import stored_chat

framework, interface, api_class = sys.argv[1:]
database = Database()
# Django's async ORM methods use `sync_to_async` too.
adapt = sync_to_async if (framework, api_class) == ("Django", "AsyncApi") else lambda function: function
chat = stored_chat(getattr(testing, f"Fake{api_class}")(), "t:1", load=adapt(database.load), save=adapt(database.save))


def generate(_):
    """Waits for a line of input after the first word."""
    yield from say("first")
    sys.stdin.readline()
    yield from say("second")


def route(method, body):
    if method == "GET":
        return chat.get()
    return chat.stop(body) if method == "DELETE" else chat.ask(body, generate)


def with_fastapi():
    from fastapi import FastAPI, Request
    from fastapi.responses import StreamingResponse

    async def view(request: Request):
        return StreamingResponse(*await route(request.method, await request.body()))

    app = FastAPI()
    app.add_api_route("/", view, methods=["GET", "POST", "DELETE"])
    return app


def with_flask():
    from flask import Flask, request

    app = Flask(__name__)
    app.add_url_rule("/", "chat", lambda: route(request.method, request.data), methods=["GET", "POST", "DELETE"])
    return app


def blocking_middleware(get_response):
    """Makes Django run `sync_to_async` in a thread that leaves when the view has returned."""
    return lambda request: get_response(request)


def with_django():
    from django.conf import settings
    from django.core.asgi import get_asgi_application
    from django.core.wsgi import get_wsgi_application
    from django.http import StreamingHttpResponse
    from django.urls import path

    def view(request):
        reply = route(request.method, request.body)
        return StreamingHttpResponse(reply.body, status=reply.status, headers=reply.headers)

    async def async_view(request):
        reply = await route(request.method, request.body)
        return StreamingHttpResponse(reply.body, status=reply.status, headers=reply.headers)

    urls = (path("", view if api_class == "Api" else async_view),)
    settings.configure(ROOT_URLCONF=urls, ALLOWED_HOSTS=["*"], MIDDLEWARE=["__main__.blocking_middleware"])
    return get_asgi_application() if interface == "ASGI" else get_wsgi_application()


app = {"FastAPI": with_fastapi, "Flask": with_flask, "Django": with_django}[framework]()
listener = socket.create_server(("127.0.0.1", 0))
print(listener.getsockname()[1], flush=True)
if interface == "ASGI":
    asyncio.run(uvicorn.Server(uvicorn.Config(app, lifespan="off", access_log=False)).serve([listener]))
else:
    make_server("127.0.0.1", 0, app, threaded=True, fd=listener.fileno()).serve_forever()
