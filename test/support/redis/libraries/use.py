"""Uses each library as its documentation does, and prints what it returns. The argument is the port of the server."""

import json
import sys
from concurrent.futures import ThreadPoolExecutor

import redis
from django.conf import settings

url = f"redis://127.0.0.1:{sys.argv[1]}/0"
backends = {"Django": "django.core.cache.backends.redis.RedisCache", "django-redis": "django_redis.cache.RedisCache"}
settings.configure(CACHES={name: {"BACKEND": each, "LOCATION": url, "KEY_PREFIX": name} for name, each in backends.items()})

from django.core.cache import caches  # noqa: E402

results = {}
for name in backends:
    cache = caches[name]
    cache.set_many({"a": [1], "count": 0}, timeout=600)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda _: caches[name].incr("count"), range(100)))
    results[name] = [cache.add("a", 2), cache.touch("a", 900), cache.get_many(["a", "count"])]

client = redis.Redis.from_url(url)
with client.lock("python-lock", timeout=60) as lock:
    results["Lock"] = [lock.extend(10), client.lock("python-lock").acquire(blocking=False)]
results["Lock"].append(lock.locked())
results["pipeline"] = client.pipeline().set("p", 1).incr("p").hset("q", "f", "v").expire("q", 60).execute()
print(json.dumps(results))
