"""Uses Feast's online store as its documentation does, and prints what it returns. The argument is the port of the server."""

import contextlib
import json
import sys
import tempfile
from datetime import datetime, timedelta, timezone

import pandas
import redis
from feast import Entity, FeatureStore, FeatureView, Field, FileSource, RepoConfig, ValueType
from feast.types import Float64, Int64, String

now = datetime.now(timezone.utc)


def rows(ids, trips, time):
    return pandas.DataFrame({"driver_id": ids, "trips": trips, "rating": 4.5, "city": "Cádiz", "time": time})


def use(folder):
    rows(range(300), range(1000, 1300), now - timedelta(hours=1)).to_parquet(f"{folder}/drivers.parquet")
    online_store = {"type": "redis", "connection_string": f"127.0.0.1:{sys.argv[1]}", "key_ttl_seconds": 3600}
    config = RepoConfig(project="taxis", provider="local", registry=f"{folder}/registry.db", online_store=online_store)
    store = FeatureStore(config=config)
    driver = Entity(name="driver", join_keys=["driver_id"], value_type=ValueType.INT64)
    schema = [Field(name="trips", dtype=Int64), Field(name="rating", dtype=Float64), Field(name="city", dtype=String)]
    source = FileSource(path=f"{folder}/drivers.parquet", timestamp_field="time")
    store.apply([driver, FeatureView(name="drivers", entities=[driver], schema=schema, source=source)])

    def read(*ids):
        features = [f"drivers:{field.name}" for field in schema]
        return store.get_online_features(features, [{"driver_id": each} for each in ids]).to_dict()

    store.materialize(now - timedelta(days=1), now)
    results = {"materialized": read(7, 299, 300)}
    store.write_to_online_store("drivers", rows([7], [1], now))
    store.write_to_online_store("drivers", rows([8], [2], now - timedelta(hours=2)))
    results["newer and older"] = read(7, 8)["trips"]
    store.teardown()
    results["after teardown"] = len(redis.Redis(host="127.0.0.1", port=int(sys.argv[1])).keys("*taxis"))
    return results


with tempfile.TemporaryDirectory() as temporary, contextlib.redirect_stdout(sys.stderr):
    outcome = use(temporary)
print(json.dumps(outcome))
