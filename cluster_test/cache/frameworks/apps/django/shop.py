"""A shop that uses Django's ORM and cache with their default settings. See ../../doc.go for the requests."""

import os
import sys
import time

import django
import pymysql
from django.conf import settings
from django.core.cache import cache
from django.db import models, transaction

pymysql.version_info = (2, 2, 1, "final", 0)  # Django checks for the version of mysqlclient
pymysql.install_as_MySQLdb()


def database(port):
    return {"ENGINE": "django.db.backends.mysql", "NAME": "shop", "USER": "app", "PASSWORD": "app", "HOST": "127.0.0.1", "PORT": port}


settings.configure(
    SECRET_KEY="only for this test",
    INSTALLED_APPS=["__main__"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    DATABASES={"default": database(os.environ["PRIMARY_PORT"]), "replica": database(os.environ["REPLICA_PORT"])},
    CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": "redis://" + os.environ["REDIS"]}},
)
django.setup()


class Product(models.Model):
    slug = models.SlugField(unique=True)
    name = models.CharField(max_length=100)
    version = models.IntegerField()

    class Meta:
        db_table = "products"


def product(id, server, pause):
    outcome = "hit"

    def load_product(id):
        nonlocal outcome
        outcome = "miss"
        row = Product.objects.using(server).get(pk=id)
        time.sleep(pause)
        return row

    found = cache.get_or_set(f"product:{id}", lambda: load_product(id))
    return f"{outcome} {found.version}"


def keep_other_data(id):
    from django.contrib.sessions.backends.cache import SessionStore

    session = SessionStore()
    session["product"] = id
    session.save()
    cache.add(f"lock:product:{id}", "held", 3600)
    cache.set(f"product:{id}:views", 7, None)
    return "stored 0"


def answer(kind, id, pause):
    if kind == "other":
        return keep_other_data(id)
    if kind == "transaction":
        with transaction.atomic():
            Product.objects.count()
            time.sleep(pause)
            return product(id, "default", 0)
    return product(id, "replica" if kind == "replica" else "default", pause)


for line in sys.stdin:
    kind, id, pause = line.split()
    print(answer(kind, int(id), int(pause) / 1000), flush=True)
