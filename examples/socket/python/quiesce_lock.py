"""A lock through Quiesce's local socket. Copy this file; docs/socket.md describes the protocol."""

import fcntl
import os
import socket
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from typing import IO

_LINE_BYTES_MAX = 8192
_PING_TIMEOUT_SECONDS = 5

# Each process has its own mutex, because a forked child may inherit its parent's while that is locked.
_mutexes: dict[int, threading.Lock] = {}


class NotGrantedError(Exception):
    """The lock stayed busy, or the agent reported an error."""


class Lock:
    """A granted lock. Threads and forked children may use it until the block that took it ends."""

    def __init__(self, connection: socket.socket, turns: IO[bytes], request: str) -> None:
        self._connection = connection
        self._turns = turns
        connection.settimeout(None)  # the wait lasts as long as the request says
        connection.sendall(f"{request}\n".encode())
        self.token = self._read_token(request)

    def seconds_left(self) -> float:
        """Return how long you may work from now on. Ask before each step, and stop if it is too little."""
        try:
            with self._turn():
                until = self._ping()
        except OSError:
            return 0
        return 0 if until is None else max(0, until / 1000 - time.monotonic())

    def _read_token(self, request: str) -> int:
        token = self._read_number(b"granted ")
        if token is None:
            answer = self._connection.recv(_LINE_BYTES_MAX).decode().strip()
            raise NotGrantedError(f"{request}: {answer or 'the agent has gone'}")
        return token

    @contextmanager
    def _turn(self) -> Iterator[None]:
        """Keep other threads and processes away from the connection. The kernel ends the turn of a process that dies."""
        with _mutexes.setdefault(os.getpid(), threading.Lock()):
            fcntl.lockf(self._turns, fcntl.LOCK_EX)
            try:
                yield
            finally:
                fcntl.lockf(self._turns, fcntl.LOCK_UN)

    def _ping(self) -> int | None:
        self._connection.settimeout(0)
        with suppress(BlockingIOError):
            while self._read_number(b"valid ") is not None:
                pass  # it answers a caller that has timed out or died
            return None
        self._connection.settimeout(_PING_TIMEOUT_SECONDS)
        self._connection.sendall(f"ping {int(time.monotonic() * 1000)}\n".encode())
        return self._read_number(b"valid ")

    def _read_number(self, prefix: bytes) -> int | None:
        """Return the number in the next line. A line without the prefix stays unread, so that every later caller finds it."""
        line, line_feed, _ = self._connection.recv(_LINE_BYTES_MAX, socket.MSG_PEEK).partition(b"\n")
        if not line_feed or not line.startswith(prefix):
            return None
        self._connection.recv(len(line) + 1)
        return int(line.split()[1])


def _unnamed_file() -> IO[bytes]:
    if hasattr(os, "memfd_create"):
        return open(os.memfd_create("quiesce"), "wb")  # this needs no writable directory
    return tempfile.TemporaryFile()


@contextmanager
def lock(name: str, options: str = "") -> Iterator[Lock]:
    """Wait for a lock, and hold it until the block ends. The name must have no spaces."""
    owner = os.getpid()
    with socket.socket(socket.AF_UNIX) as connection, _unnamed_file() as turns:
        connection.connect(os.environ["QUIESCE_SOCKET"])
        try:
            yield Lock(connection, turns, f"lock {name} {options}")
        finally:
            # A close releases nothing while a forked child has the connection. A shutdown does, so no child may call it.
            if os.getpid() == owner:
                with suppress(OSError):
                    connection.shutdown(socket.SHUT_WR)
