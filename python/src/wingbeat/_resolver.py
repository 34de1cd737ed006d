"""Looks up host names for aiohttp, and finds the same addresses as `Api`."""

import socket

from aiohttp.abc import AbstractResolver, ResolveResult

from wingbeat._threads import in_worker


class Resolver(AbstractResolver):
    """aiohttp's own resolver waits for the event loop's thread pool, which the application may have filled."""

    async def resolve(
        self, host: str, port: int = 0, family: socket.AddressFamily = socket.AF_INET
    ) -> list[ResolveResult]:
        return await in_worker(lambda: _look_up(host, port, family))

    async def close(self) -> None:
        pass


def _look_up(host: str, port: int, family: socket.AddressFamily) -> list[ResolveResult]:
    flags = socket.AI_NUMERICHOST | socket.AI_NUMERICSERV
    results = []
    for found, _, protocol, _, address in socket.getaddrinfo(host, port, family, socket.SOCK_STREAM):
        match address:
            case (str(ip), _, _, scope) if scope:
                numeric = f"{ip}%{scope}"
            case _:
                numeric = str(address[0])
        results.append(ResolveResult(hostname=host, host=numeric, port=port, family=found, proto=protocol, flags=flags))
    return results
