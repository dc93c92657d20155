"""Writes a row under a lock, and shows that MySQL refuses the token of a former holder."""

import subprocess

from quiesce_lock import lock


def write(token: int) -> None:
    """Use your own MySQL driver here. The standard library has none, so this runs the command line client."""
    update = f"UPDATE reports SET runs = runs + 1, fence_token = {token} WHERE id = 1 AND fence_token <= {token}"
    changed = subprocess.check_output(["mysql", "-Ne", f"{update}; SELECT ROW_COUNT()", "shop"], text=True)
    print(f"token {token}: {'written' if int(changed) else 'refused'}")


def report() -> int:
    with lock("report", "wait=30s") as held:
        if held.seconds_left() < 1:
            raise TimeoutError("the lock is lost, or about to be")
        write(held.token)
        return held.token


former = report()
report()
write(former)  # as if the first holder had been paused just before its write
