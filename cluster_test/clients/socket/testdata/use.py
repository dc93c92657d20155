"""Uses the Python example in the way that the argument names, and prints what it gets."""

import os
import sys
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context

from quiesce_lock import Lock, NotGrantedError, lock

ASKERS = 4
QUESTIONS = 300


def ask_again(options: str) -> str:
    try:
        with lock("job", options):
            return "granted"
    except NotGrantedError:
        return "busy"


def count_zeros(held: Lock) -> int:
    """Stop at the first zero, because each may take as long as the example's timeout."""
    return int(any(held.seconds_left() == 0 for _ in range(QUESTIONS)))


def pool() -> str:
    with ProcessPoolExecutor(2, get_context("fork")) as workers:
        with lock("job"):
            list(workers.map(abs, [1, -2]))
        return ask_again("wait=30s")


def child_leaves() -> str:
    with lock("job") as held:
        child = os.fork()
        if child == 0:
            sys.exit(0)  # the exception leaves the block
        os.waitpid(child, 0)
        return f"{ask_again('wait=1s')}, {count_zeros(held)} zeros"


def threads() -> str:
    with lock("job") as held, ThreadPoolExecutor(ASKERS) as workers:
        return f"{sum(workers.map(count_zeros, [held] * ASKERS))} zeros"


def children() -> str:
    with lock("job") as held:
        for _ in range(ASKERS):
            if os.fork() == 0:
                os._exit(count_zeros(held))
        return f"{sum(os.wait()[1] != 0 for _ in range(ASKERS))} zeros"


def loss() -> str:
    with lock("job") as held:
        held.seconds_left()
        print("holding", flush=True)
        while held.seconds_left() > 0:
            time.sleep(0.01)
        return f"{sum(held.seconds_left() for _ in range(QUESTIONS)):.0f} seconds"


USES: dict[str, Callable[[], str]] = {use.__name__: use for use in (pool, child_leaves, threads, children, loss)}
print("result:", USES[sys.argv[1]](), flush=True)
