"""A lock through Quiesce's local socket. Copy this file; docs/socket.md describes the protocol."""

import os
import socket
import time
from collections.abc import Iterator
from contextlib import contextmanager


class NotGrantedError(Exception):
    """The lock stayed busy, or the agent reported an error."""


class Lock:
    def __init__(self, connection: socket.socket, request: str) -> None:
        self._connection = connection
        answer = self._ask(request)
        if not answer.startswith("granted "):
            raise NotGrantedError(f"{request}: {answer or 'the agent has gone'}")
        self.token = int(answer.split()[1])
        connection.settimeout(5)

    def seconds_left(self) -> float:
        """Return how long you may work from now on. Ask before each step, and stop if it is too little."""
        try:
            words = self._ask(f"ping {int(time.monotonic() * 1000)}").split()
        except OSError:
            return 0
        return max(0, int(words[1]) / 1000 - time.monotonic()) if words[:1] == ["valid"] else 0

    def _ask(self, line: str) -> str:
        self._connection.sendall(f"{line}\n".encode())
        with self._connection.makefile(encoding="utf-8") as answers:
            return answers.readline().strip()


@contextmanager
def lock(name: str, options: str = "") -> Iterator[Lock]:
    """Wait for a lock, and hold it until the block ends. The name must have no spaces."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(os.environ["QUIESCE_SOCKET"])
        yield Lock(connection, f"lock {name} {options}")
