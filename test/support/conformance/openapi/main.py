"""Uses the client in ./generated against the node at the given URL, and prints what it saw as JSON."""

import importlib
import io
import json
import pkgutil
import sys

import generated
from generated.api.default import batch, delete, get, head, patch, put, put_bytes, query_log, scan
from generated.models import Batch, BatchWritesItem, LogQuery
from generated.types import File

for module in pkgutil.walk_packages(generated.__path__, "generated."):
    importlib.import_module(module.name)

client = generated.Client(base_url=sys.argv[1], raise_on_unexpected_status=True)
seen = {}

put.sync(client=client, key="py:body", body=File(payload=io.BytesIO("López".encode())))
seen["body"] = get.sync(client=client, key="py:body").value
put_bytes.sync(client=client, key="py:parameter", value="Sevilla")
seen["parameter"] = get.sync(client=client, key="py:parameter").value
seen["head"] = head.sync_detailed(client=client, key="py:body").status_code
seen["conflict"] = put.sync(client=client, key="py:body", value="other", if_none_match="*").code

put.sync(client=client, key="py:parameter", value="Sevilla", record='[{"name":"a","value":"1"}]')
seen["headers"] = [each.to_dict() for each in get.sync(client=client, key="py:parameter", record=True).headers]

patch.sync(client=client, key="py:body", ttl_ms=3_600_000)
seen["expires"] = isinstance(get.sync(client=client, key="py:body").expires_at, int)

writes = [BatchWritesItem(key="py:batch", value={"id": 9007199254740993})]
found, missing = batch.sync(client=client, body=Batch(writes=writes, keys=["py:batch", "py:none"])).values
seen["batch"] = [found.value, missing.code]
seen["scan"] = [entry.key for entry in scan.sync(client=client, prefix="py:").entries]

delete.sync(client=client, key="py:body")
seen["deleted"] = get.sync(client=client, key="py:body").code

query = LogQuery()
lines = query_log.sync_detailed(client=generated.Client(base_url=sys.argv[1]), body=query).content.splitlines()
seen["loggedWrites"] = sum("entry" in json.loads(line) for line in lines if line)
print(json.dumps(seen))
