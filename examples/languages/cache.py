"""Cache-aside with a lease, the barrier and the watermark. Copy it with lease.lua and fill.lua; see docs/languages.md."""

from __future__ import annotations

import json
import os
import socket
import time
import uuid
from collections.abc import Callable
from pathlib import Path
from typing import Any

LEASE = Path(__file__).with_name("lease.lua").read_text()
FILL = Path(__file__).with_name("fill.lua").read_text()
WAIT_SECONDS = 3


class Cache:
    """send is execute_command of redis-py with decode_responses=True. target is CLUSTER/TARGET, and name that of the cache."""

    def __init__(self, send: Callable[..., Any], target: str, name: str) -> None:
        self.send = send
        self.target = target
        self.name = name
        self.watermark_ms = 0
        self.next_poll = 0.0

    def get(self, key: str, seconds: int, load: Callable[[], str | None]) -> str | None:
        """Returns the cached value, or loads it and caches it for some seconds. None is not cached."""
        lease = (2, key, "qg:{" + key + "}", uuid.uuid4().hex)
        until = time.monotonic() + WAIT_SECONDS

        while time.monotonic() < until:
            outcome, *rest = self.send("EVAL", LEASE, *lease, self.watermark())
            if outcome == "hit":
                return str(rest[0])
            if outcome == "wait":
                time.sleep(0.02)
                continue

            try:
                value = load()
                fill = () if value is None else (rest[0], value, seconds)
                self.send("EVAL", FILL, *lease, *fill)
            except BaseException:
                self.send("EVAL", FILL, *lease)
                raise
            return value

        return load()

    def watermark(self) -> int:
        """Returns the time up to which Quiesce has invalidated all changed keys. It asks Redis once a second."""
        if time.monotonic() >= self.next_poll:
            found = json.loads(self.send("HGET", "qg:marker:{0}watermarks", self.target) or "{}")
            self.watermark_ms = found.get("caches", {}).get(self.name, {}).get("as_of_ms", 0)
            self.next_poll = time.monotonic() + 1
        return self.watermark_ms


def barrier(*caches: str) -> bool:
    """Reports whether the caches have every change that was committed before the call. It asks the local agent."""
    try:
        with socket.socket(socket.AF_UNIX) as agent, agent.makefile() as lines:
            agent.settimeout(1)
            agent.connect(os.environ["QUIESCE_SOCKET"])
            agent.sendall(f"barrier {' '.join(caches)} wait=500ms\n".encode())
            return lines.readline() == "current\n"
    except OSError:
        return False
