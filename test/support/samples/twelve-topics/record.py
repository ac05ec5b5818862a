"""Prints what the serializers of confluent-kafka make of three people, and the schemas that they register."""
import json

import confluent_kafka.schema_registry as sr
from confluent_kafka.schema_registry.avro import AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufSerializer
from confluent_kafka.serialization import SerializationContext, StringSerializer
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory

people = [{"name": "Ana", "visits": 3}, {"name": "Bruno", "visits": 12}, {"name": "Eva", "visits": 7}]
client = sr.SchemaRegistryClient.new_client({"url": "mock://"})
fields = [{"name": "name", "type": "string"}, {"name": "visits", "type": "int"}]
avro = json.dumps({"type": "record", "name": "Person", "fields": fields})
avro_key = json.dumps({"type": "record", "name": "Key", "fields": fields[:1]})
properties = {"name": {"type": "string"}, "visits": {"type": "integer"}}
json_schema = json.dumps({"title": "Person", "type": "object", "properties": properties})

file = descriptor_pb2.FileDescriptorProto(name="person.proto", syntax="proto3")
message = file.message_type.add(name="Person")
message.field.add(name="name", number=1, type=descriptor_pb2.FieldDescriptorProto.TYPE_STRING, label=1)
message.field.add(name="visits", number=2, type=descriptor_pb2.FieldDescriptorProto.TYPE_INT32, label=1)
pool = descriptor_pool.DescriptorPool()
pool.Add(file)
Person = message_factory.GetMessageClass(pool.FindMessageTypeByName("Person"))
protobuf = ProtobufSerializer(Person, client, {"use.deprecated.format": False})


def name(person, context):
    return StringSerializer()(person["name"].lower(), context)


serializers = {
    "avro": (AvroSerializer(client, avro_key), AvroSerializer(client, avro)),
    "avro-headers": (name, AvroSerializer(client, avro, conf={"schema.id.serializer": sr.header_schema_id_serializer})),
    "protobuf": (name, lambda person, context: protobuf(Person(**person), context)),
    "json-schema": (name, JSONSerializer(json_schema, client)),
    # Without a framing, nothing says which message this is.
    "binary": (name, lambda person, _: Person(**person).SerializeToString()),
}
topics = {}
for topic, (of_key, of_value) in serializers.items():
    for person in people:
        headers = []
        key = of_key(person, SerializationContext(topic, "key", headers))
        value = of_value(person, SerializationContext(topic, "value", headers))
        record = {"key": key.hex(), "value": value.hex(), "headers": {each: data.hex() for each, data in headers}}
        topics.setdefault(topic, []).append(record)

schemas = {}
for subject in sorted(client.get_subjects()):
    found = client.get_latest_version(subject)
    answer = {"schema": found.schema.schema_str, "schemaType": found.schema.schema_type}
    schemas[f"schemas/ids/{found.schema_id}"] = schemas[f"schemas/guids/{found.guid}"] = answer
print(json.dumps({"schemas": schemas, "topics": topics}))
