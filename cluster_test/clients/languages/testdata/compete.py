"""Competes for a lock with the Python example. ../doc.go says what it prints."""

import os
import sys
import time

from quiesce_lock import Lock, NotGrantedError, lock


def work(held: Lock) -> None:
    until, steps = 0.0, 0
    while steps < 5 or os.path.exists(sys.argv[1]):
        asked = time.monotonic()
        left = held.seconds_left()
        if left == 0:
            while step(held.token, until):
                pass
            return
        until, steps = asked + left, steps + 1
        step(held.token, until)


def step(token: int, until: float) -> bool:
    now = time.monotonic()
    if now >= until:
        return False
    print("work", token, int(now * 1e6), flush=True)
    time.sleep(0.005)
    return True


while True:
    try:
        with lock("job") as granted:
            work(granted)
    except (OSError, NotGrantedError) as error:
        print(error, flush=True)
        time.sleep(0.1)
