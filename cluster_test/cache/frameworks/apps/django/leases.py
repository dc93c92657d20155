"""Uses examples/languages/cache.py. It answers the requests "get ID PAUSE_MS" and "barrier 0 0" as shop.py does."""

import os
import runpy
import sys
import time
from pathlib import Path

import pymysql
import redis

example = runpy.run_path(str(Path(__file__).parents[5] / "examples/languages/cache.py"))
client = redis.Redis.from_url("redis://" + os.environ["REDIS"], decode_responses=True)
products = example["Cache"](client.execute_command, os.environ["TARGET"], "products")
db = pymysql.connect(host="127.0.0.1", port=int(os.environ["PRIMARY_PORT"]), user="app", password="app", database="shop", autocommit=True)


def get(product, pause_ms):
    outcome = "hit"

    def load():
        nonlocal outcome
        outcome = "miss"
        with db.cursor() as cursor:
            cursor.execute("SELECT version FROM products WHERE id = %s", [product])
            time.sleep(int(pause_ms) / 1000)
            return str(cursor.fetchone()[0])

    version = products.get(f"product:{product}", 3600, load)
    return f"{outcome} {version}"


for line in sys.stdin:
    kind, *arguments = line.split()
    if kind == "barrier":
        print("hit 1" if example["barrier"]("products") else "miss 1", flush=True)
    else:
        print(get(*arguments), flush=True)
