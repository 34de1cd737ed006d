"""Two network namespaces, and a relay between their TUN devices that delays and drops packets.

The namespaces have no names and no other devices. So no packet leaves them, and they vanish with their processes.
"""

import asyncio
import ctypes
import fcntl
import os
import socket
import struct
import subprocess
import time
from collections import deque
from dataclasses import dataclass

ROUND_TRIP_SECONDS = 0.3
CLIENT_NETWORK = "10.77.0"
SERVER_NETWORK = "10.77.1"

# From <linux/sched.h> and <linux/if_tun.h>.
CLONE_NEWNET = 0x40000000
TUNSETIFF = 0x400454CA
IFF_TUN = 0x0001
IFF_NO_PI = 0x1000

LIBC = ctypes.CDLL(None, use_errno=True)


def check(result: int) -> None:
    if result != 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


class Namespace:
    """A host that has all addresses of `network`, and reaches `other_network` through a TUN device."""

    def __init__(self, network: str, other_network: str) -> None:
        check(LIBC.unshare(CLONE_NEWNET))
        self.file = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        self.device = os.open("/dev/net/tun", os.O_RDWR | os.O_NONBLOCK)
        fcntl.ioctl(self.device, TUNSETIFF, struct.pack("16sH22x", b"wire", IFF_TUN | IFF_NO_PI))
        commands = f"""
            link set lo up
            address add {network}.1/24 dev lo
            link set wire txqueuelen 10000 up
            route add {other_network}.0/24 dev wire src {network}.1
        """
        subprocess.run(["ip", "-batch", "-"], input=commands, text=True, check=True)

    def enter(self) -> None:
        """Programs that this thread starts from now on run on this host."""
        check(LIBC.setns(self.file, CLONE_NEWNET))


@dataclass
class Link:
    """The way between the clients' host and one address of the servers' host."""

    address: str
    is_up: bool = True
    has_seen_closed_window: bool = False


class Network:
    """Raises `PermissionError` or `FileNotFoundError` where this process may not make namespaces or TUN devices."""

    def __init__(self) -> None:
        self.servers = Namespace(SERVER_NETWORK, CLIENT_NETWORK)
        self.clients = Namespace(CLIENT_NETWORK, SERVER_NETWORK)
        self.links: dict[bytes, Link] = {}
        # The time of arrival, the device and the bytes of each packet that is under way.
        self.packets: deque[tuple[float, int, bytes]] = deque()

    def add_link(self) -> Link:
        link = Link(f"{SERVER_NETWORK}.{len(self.links) + 1}")
        self.links[socket.inet_aton(link.address)] = link
        return link

    async def relay(self) -> None:
        while True:
            self.take_packets(self.servers, self.clients)
            self.take_packets(self.clients, self.servers)
            while self.packets and self.packets[0][0] <= time.monotonic():
                _, device, packet = self.packets.popleft()
                os.write(device, packet)
            await asyncio.sleep(0.005)

    def take_packets(self, source: Namespace, target: Namespace) -> None:
        while True:
            try:
                packet = os.read(source.device, 1 << 16)
            except BlockingIOError:
                return
            # RFC 791 §3.1 has the header of IPv4, and RFC 9293 §3.1 that of TCP.
            if packet[0] >> 4 != 4 or packet[9] != socket.IPPROTO_TCP:
                continue
            link = self.links[packet[12:16] if source is self.servers else packet[16:20]]
            if link.is_up:
                segment = packet[(packet[0] & 0x0F) * 4 :]
                link.has_seen_closed_window |= segment[14:16] == b"\0\0"
                self.packets.append((time.monotonic() + ROUND_TRIP_SECONDS / 2, target.device, packet))
