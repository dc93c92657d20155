"""Cache-aside with a lease, the barrier and the watermark. Copy it with lease.lua and fill.lua; see docs/languages.md."""

import json
import time
import urllib.request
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

    def get(self, key: str, seconds: int, load: Callable[[], str]) -> str:
        """Returns the cached value, or loads it and caches it for some seconds."""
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
            except BaseException:
                self.send("EVAL", FILL, *lease)
                raise
            self.send("EVAL", FILL, *lease, rest[0], value, seconds)
            return value

        return load()

    def watermark(self) -> int:
        """Returns the time up to which Quiesce has invalidated all changed keys. It asks Redis once a second."""
        if time.monotonic() >= self.next_poll:
            found = json.loads(self.send("HGET", "qg:marker:{0}watermarks", self.target) or "{}")
            self.watermark_ms = found.get("caches", {}).get(self.name, {}).get("as_of_ms", 0)
            self.next_poll = time.monotonic() + 1
        return self.watermark_ms


def barrier(url: str, token: str, caches: list[str]) -> bool:
    """Reports whether the caches have every change that was committed before the call."""
    body = json.dumps({"caches": caches, "wait_ms": 500}).encode()
    headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/json"}
    try:
        with urllib.request.urlopen(urllib.request.Request(f"{url}/v1/barrier", body, headers), timeout=1) as response:
            return bool(json.load(response)["current"])
    except OSError:
        return False
