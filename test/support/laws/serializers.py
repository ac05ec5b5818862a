"""Writes random records with the serializers of confluent-kafka, and says what records mean to its deserializers.

Reads one request from each line of its input, and answers with one line: see serializers.ts. It also is the registry, since
Apicurio has no GUIDs, which ids in headers need, and Confluent's registry is not in Maven Central.
"""
import base64
import copy
import decimal
import json
import random
import sys
import threading
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

import confluent_kafka.schema_registry as sr
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.schema_registry.serde import SchemaId
from confluent_kafka.serialization import SerializationContext
from generators import Generator, message_class, proto_text
from google.protobuf import descriptor_pb2, text_format

RECORDS_PER_TYPE = 6
STRATEGIES = {"topic": sr.topic_subject_name_strategy, "record": sr.record_subject_name_strategy,
              "topic-record": sr.topic_record_subject_name_strategy}
PLACES = {"prefix": sr.prefix_schema_id_serializer, "header": sr.header_schema_id_serializer}
schemas, subjects = [], {}


def file_of(schema):
    return descriptor_pb2.FileDescriptorProto.FromString(base64.b64decode(schema["schema"]))


class Registry(BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True
    returns_text = False

    def do_POST(self):
        given = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        subject = unquote(self.path.split("?")[0].split("/")[2])
        versions = subjects.setdefault(subject, [])
        found = next((each for each in versions if each["schema"] == given["schema"]), None)
        if found is None:
            number = len(schemas) + 1
            found = {**given, "id": number, "guid": str(uuid.UUID(int=number)), "subject": subject, "version": len(versions) + 1}
            schemas.append(found)
            versions.append(found)
        self.answer(found)

    def do_GET(self):
        match [unquote(part) for part in self.path.split("?")[0].split("/")[1:]]:
            case ["schemas", "ids", number] if int(number) <= len(schemas):
                found = schemas[int(number) - 1]
            case ["schemas", "guids", guid] if uuid.UUID(guid).int <= len(schemas):
                found = schemas[uuid.UUID(guid).int - 1]
            case ["subjects", subject, "versions", version] if subject in subjects:
                found = subjects[subject][-1 if version == "latest" else int(version) - 1]
            case _:
                return self.answer({"error_code": 40401, "message": "Not found"}, 404)
        if found.get("schemaType") == "PROTOBUF" and Registry.returns_text and "format=serialized" not in self.path:
            found = {**found, "schema": proto_text(file_of(found))}
        self.answer(found)

    def answer(self, body, status=200):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def log_message(self, *_):
        pass


def avro_type(make, conf):
    is_record = conf["subject.name.strategy"] != STRATEGIES["topic"] or make.random.random() < 0.7
    schema, value = make.avro_record(3) if is_record else make.avro(2, True)
    later = copy.deepcopy(schema)
    if isinstance(schema, dict):
        later["doc"] = "The second version."
    if is_record and make.is_key:
        for field in later["fields"]:
            field["type"] = "long" if field["type"] == "int" else field["type"]
    elif is_record:
        later["fields"].append({"name": "added", "type": ["null", "string"], "default": None})
    return [AvroSerializer(client, json.dumps(each), conf=conf) for each in (schema, later)], value


def json_schema_type(make, conf):
    schema, value = make.json_object(3)
    schema["title"] = make.name("Title")
    return [JSONSerializer(json.dumps(each), client, conf=conf) for each in (schema, {**schema, "description": "Later."})], value


def protobuf_type(make, conf):
    """In the second version, each message has another index and one more field."""
    file, names = make.proto_file()
    later = copy.deepcopy(file)
    later.message_type.insert(0, descriptor_pb2.DescriptorProto(name="Added"))
    for message in later.message_type:
        message.field.add(name="added", number=99, label=1, type=9)
    name = make.pick(names)
    classes = [message_class(each, name) for each in (file, later)]

    def serializer(kind):
        serialize = ProtobufSerializer(kind, client, {**conf, "use.deprecated.format": False})
        return lambda value, context: serialize(kind.FromString(value.SerializeToString()), context)

    return [serializer(kind) for kind in classes], lambda: make.fill(classes[0]())


def json_type(make, _):
    styles = [{}, {"separators": (",", ":"), "sort_keys": True, "ensure_ascii": False}]
    return [lambda value, _, style=style: json.dumps(value, **style).encode() for style in styles], make.json


TYPES = {"avro": avro_type, "json-schema": json_schema_type, "protobuf": protobuf_type, "json": json_type}


def write(request):
    make = Generator(random.Random(request["seed"]), request["part"] == "key")
    # Subjects that are named after records are shared by all topics.
    make.count = len(schemas) * 1000
    Registry.returns_text = make.pick([True, False])
    strategy = request.get("strategy", "topic")
    conf = {"subject.name.strategy": STRATEGIES[strategy], "schema.id.serializer": PLACES[request.get("place", "prefix")]}
    records = []
    for _ in range(1 if strategy == "topic" or make.is_key else 2):
        serializers, value = TYPES[request["kind"]](make, conf)
        values = [value() for _ in range(RECORDS_PER_TYPE)]
        for serialize, some in zip(serializers, (values, values[::2])):
            for each in some:
                context = SerializationContext(request["topic"], request["part"], [])
                data = serialize(each, context)
                records.append({"hex": data.hex(), **{"header": header.hex() for _, header in context.headers}})
    return records


def canonical(value):
    if isinstance(value, dict):
        members = [f"{name!r}: {canonical(each)}" for name, each in sorted(value.items()) if (name, each) != ("added", None)]
        return "{" + ", ".join(members) + "}"
    return f"[{', '.join(map(canonical, value))}]" if isinstance(value, (list, tuple)) else repr(value)


def exact(text):
    number = lambda digits: decimal.Decimal(digits).normalize(decimal.Context(prec=400))
    return canonical(json.loads(text, parse_int=number, parse_float=number))


def meaning(request, record):
    data, kind, part = bytes.fromhex(record["hex"]), request["kind"], request["part"]
    if kind == "json":
        return exact(data)
    headers = [(f"__{part}_schema_id", bytes.fromhex(record["header"]))] if "header" in record else []
    # The deserializers refuse five bytes or fewer, even if the id is in a header. The header is a valid prefix too.
    if headers and len(data) <= 5:
        data, headers = headers[0][1] + data, []
    context = SerializationContext(request["topic"], part, headers)
    name = SchemaId({"avro": "AVRO", "json-schema": "JSON", "protobuf": "PROTOBUF"}[kind])
    sr.dual_schema_id_deserializer(data, context, name)
    schema = schemas[(name.id or uuid.UUID(str(name.guid)).int) - 1]
    if kind == "avro":
        parsed = json.loads(schema["schema"])
        value = AvroDeserializer(client, return_record_name=True)(data, context)
        return f"{parsed.get('name') if isinstance(parsed, dict) else ''} {canonical(value)}"
    if kind == "json-schema":
        value = JSONDeserializer(None, schema_registry_client=client)(data, context)
        return f"{json.loads(schema['schema'])['title']} {exact(json.dumps(value))}"
    file = file_of(schema)
    messages, full_name = file.message_type, file.package
    for index in name.message_indexes:
        messages, full_name = messages[index].nested_type, f"{full_name}.{messages[index].name}"
    value = ProtobufDeserializer(message_class(file, full_name), {"use.deprecated.format": False})(data, context)
    return f"{full_name} {text_format.MessageToString(value, as_one_line=True)}"


server = ThreadingHTTPServer(("127.0.0.1", 0), Registry)
threading.Thread(target=server.serve_forever, daemon=True).start()
url = f"http://127.0.0.1:{server.server_port}"
client = sr.SchemaRegistryClient({"url": url})
print(json.dumps(url), flush=True)
for line in sys.stdin:
    request = json.loads(line)
    try:
        answer = [meaning(request, each) for each in request["records"]] if "records" in request else write(request)
    except Exception as error:
        answer = {"error": repr(error)}
    print(json.dumps(answer), flush=True)
