"""The application of the recipes. It answers with the release that it found at its start."""

import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

RELEASE: bytes = Path(__file__).with_name("release").read_bytes()
TURNED: Path = Path(__file__).with_name("turned")


def app(environ: dict[str, Any], start_response: Callable[..., Any]) -> list[bytes]:
    time.sleep(float(environ["QUERY_STRING"] or 0))
    broken = RELEASE == b"bad" and TURNED.exists()
    start_response("500 Broken" if broken else "200 OK", [("Content-Length", str(len(RELEASE)))])
    return [RELEASE]
