"""Random schemas, each with a function that makes random values of it. The values crowd at the edges of their types."""
import datetime
import decimal
import math
import struct

from confluent_kafka.schema_registry.confluent.types import decimal_pb2
from google.protobuf import descriptor_pb2, descriptor_pool, duration_pb2, message_factory, struct_pb2, timestamp_pb2, wrappers_pb2
from google.type import date_pb2, timeofday_pb2

Field = descriptor_pb2.FieldDescriptorProto
TEXTS = ["", "a", "ana", "42", "-1", "1.0", "null", "true", '"a"', '{"id":1}', "[1]", " a ", "a b+c%20&", "Ñ€😀", "\0", "\\", "\n",
         "QQ==", "NaN", "2026-01-01", "9007199254740993", "\ufeffa", "\u2028", "__proto__", "constructor"]
NAMES = ["id", "name", "shop_id", "itemNo", "value", "a1", "x_1", "constructor", "payload", "schema", "type", "URL"]
EPOCH = datetime.datetime(1970, 1, 1, tzinfo=datetime.timezone.utc)
IMPORTS = [duration_pb2, struct_pb2, timestamp_pb2, wrappers_pb2, date_pb2, timeofday_pb2, decimal_pb2]


class Generator:
    """Keys have no values that differ only in their type, or in the sign of a zero, since those are one key."""

    def __init__(self, random, is_key):
        self.random, self.pick, self.is_key, self.count = random, random.choice, is_key, 0

    def name(self, prefix):
        self.count += 1
        return f"{prefix}{self.count}"

    def names(self):
        return self.random.sample(NAMES, self.pick([1, 1, 2, 3] if self.is_key else [1, 3, 5, 8]))

    def some(self):
        return range(self.random.randrange(4))

    def text(self):
        return self.pick(TEXTS)

    def bytes(self, size=None):
        return self.random.randbytes(self.random.randrange(5) if size is None else size)

    def integer(self, bits, signed=True):
        low, high = (-(2 ** (bits - 1)), 2 ** (bits - 1) - 1) if signed else (0, 2**bits - 1)
        value = self.pick([0, 1, -1, 42, low, high, 2**53, 2**53 + 1, 10**15, self.random.randint(low, high)])
        return max(low, min(high, value))

    def real(self, bits, finite=False):
        code = "f" if bits == 32 else "d"
        edges = [0.0, -0.0, 1.0, 0.1, -2.5, 1e20, 2.0**53, 2.0**63, 1e-7, 1e-45, 3.4028234663852886e38, math.inf, -math.inf, math.nan]
        value = self.pick(edges + list(struct.unpack(code * 5, self.bytes(bits // 8 * 5))))
        value = struct.unpack(code, struct.pack(code, value))[0]
        return 0.0 if (self.is_key and value == 0) or (finite and not math.isfinite(value)) else value

    def micros(self):
        return self.pick([0, -1, 1000, self.random.randint(-62135596800 * 10**6, 253402300799 * 10**6)])

    def moment(self, step=1):
        return EPOCH + datetime.timedelta(microseconds=self.micros() // step * step)

    def unscaled(self, digits):
        return self.pick([0, 1, -128, 128, 10**digits - 1, self.random.randint(1 - 10**digits, 10**digits - 1)])

    def json(self, depth=2, is_exact=True):
        """Unless `is_exact`, all numbers are doubles."""
        makers = [self.text, lambda: self.real(64, True), lambda: self.pick([True, False, None])]
        if is_exact:
            makers.append(lambda: self.integer(64))
        if depth > 0:
            makers.append(lambda: [self.json(depth - 1, is_exact) for _ in self.some()])
            makers += [lambda: {self.pick(NAMES + TEXTS): self.json(depth - 1, is_exact) for _ in self.some()}] * 2
        return self.pick(makers)()

    def json_schema(self, depth):
        kind = self.pick(["string", "integer", "number", "boolean", "any", "logical"] + ["array", "object", "nullable"] * min(depth, 2))
        if kind == "object":
            return self.json_object(depth)
        if kind == "logical":
            name, bits = self.pick([("org.apache.kafka.connect.data.Date", 32), ("io.debezium.time.MicroTimestamp", 64)])
            return {"type": "integer", "title": name, "connect.type": f"int{bits}"}, lambda: self.integer(bits)
        if kind == "array":
            schema, make = self.json_schema(depth - 1)
            return {"type": "array", "items": schema}, lambda: [make() for _ in self.some()]
        if kind == "nullable":
            schema, make = self.json_schema(depth - 1)
            return {"oneOf" if "type" in schema else "anyOf": [{"type": "null"}, schema]}, lambda: self.pick([None, make()])
        makers = {"string": self.text, "integer": lambda: self.integer(64), "number": lambda: self.real(64, True),
                  "boolean": lambda: self.pick([True, False]), "any": self.json}
        return {} if kind == "any" else {"type": kind}, makers[kind]

    def json_object(self, depth):
        fields = {name: self.json_schema(depth - 1) for name in self.names()}
        required = [name for name in fields if self.random.random() < 0.7]
        schema = {"type": "object", "properties": {name: each[0] for name, each in fields.items()}, "required": required}
        return schema, lambda: {name: make() for name, (_, make) in fields.items() if name in required or self.pick([True, False])}

    def avro(self, depth, in_union=False):
        def logical(base, kind, make, **more):
            return {"type": base, "logicalType": kind, **more}, make

        def number():
            precision = self.pick([4, 18, 38])
            scale, name = self.pick([0, 2, precision]), self.name("laws.Fixed")
            make = lambda: decimal.Decimal(f"{self.unscaled(precision)}e-{scale}")
            more = self.pick([{}, {"name": name, "size": 17}])
            return logical("fixed" if more else "bytes", "decimal", make, precision=precision, scale=scale, **more)

        def collection(kind):
            schema, make = self.avro(depth - 1)
            if kind == "array":
                return {"type": kind, "items": schema}, lambda: [make() for _ in self.some()]
            return {"type": kind, "values": schema}, lambda: {self.text(): make() for _ in self.some()}

        def union():
            branches = [("null", lambda: None)] + [self.avro(depth - 1, True) for _ in range(1 if self.is_key else 3)]
            named = {s if isinstance(s, str) else s.get("name", s["type"]): (s, make) for s, make in branches}
            names = self.random.sample(list(named), len(named))
            return [named[name][0] for name in names], lambda: (name := self.pick(names), named[name][1]())

        makers = [
            lambda: ("int", lambda: self.integer(32)),
            lambda: ("long", lambda: self.integer(64)),
            lambda: ("float", lambda: self.real(32)),
            lambda: ("double", lambda: self.real(64)),
            lambda: ("string", self.text),
            lambda: ("bytes", self.bytes),
            lambda: ("boolean", lambda: self.pick([True, False])),
            lambda: ({"type": "enum", "name": self.name("laws.Enum"), "symbols": ["a", "NaN"]}, lambda: self.pick(["a", "NaN"])),
            lambda: ({"type": "fixed", "name": self.name("laws.Fixed"), "size": 3}, lambda: self.bytes(3)),
            number,
            lambda: self.pick([
                logical("int", "date", lambda: self.moment().date()),
                logical("int", "time-millis", lambda: self.moment(1000).time()),
                logical("long", "time-micros", lambda: self.moment().time()),
                logical("long", "timestamp-millis", lambda: self.moment(1000)),
                logical("long", "timestamp-micros", self.moment),
                logical("long", "local-timestamp-micros", self.micros),
            ]),
        ]
        if depth > 0:
            makers += [lambda: collection("array"), lambda: collection("map")] + [lambda: self.avro_record(depth)] * 2
            makers += [] if in_union else [union] * 4
        return self.pick(makers)()

    def avro_record(self, depth):
        fields = {name: self.avro(depth - 1) for name in self.names()}
        schema = {"type": "record", "name": self.name("laws.Record"), "fields": [{"name": n, "type": f[0]} for n, f in fields.items()]}
        return schema, lambda: {name: make() for name, (_, make) in fields.items()}

    def proto_file(self):
        """Messages refer only to those before them, and some are inside others."""
        file = descriptor_pb2.FileDescriptorProto(name="laws.proto", package=self.name("laws.p"), syntax="proto3")
        file.dependency.extend(each.DESCRIPTOR.name for each in IMPORTS)
        colors = file.enum_type.add(name="Color")
        for number, name in enumerate(["NONE", "RED"]):
            colors.value.add(name=name, number=number)
        names = []
        for _ in range(self.pick([1, 2, 3])):
            message = file.message_type.add(name=self.name("Message"))
            name = f"{file.package}.{message.name}"
            if self.pick([True, False]):
                self.proto_fields(message.nested_type.add(name="Inner"), f"{name}.Inner", file.package, names)
            self.proto_fields(message, name, file.package, names)
        return file, names

    def proto_fields(self, message, full_name, package, names):
        scalars = "double float int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string bytes".split()
        known = "Timestamp Duration Struct Value Int64Value FloatValue StringValue".split()
        others = [f"google.protobuf.{name}" for name in known] + ["google.type.Date", "google.type.TimeOfDay", "confluent.type.Decimal"]

        def typed(field, kind):
            if kind in scalars:
                field.type = Field.Type.Value(f"TYPE_{kind.upper()}")
            else:
                field.type, field.type_name = Field.TYPE_ENUM if kind.endswith("Color") else Field.TYPE_MESSAGE, f".{kind}"

        labels = {name: self.pick(["", "", "", "optional", "repeated", "map", "oneof"]) for name in self.names()}
        if "oneof" in labels.values():
            message.oneof_decl.add(name="choice")
        for number, (name, label) in enumerate(sorted(labels.items(), key=lambda each: each[1]), 1):
            field = message.field.add(name=name, number=number, label=3 if label in ("repeated", "map") else 1)
            kind = self.pick(scalars + others + names * 2 + [f"{package}.Color"])
            if label == "map":
                entry = message.nested_type.add(name="".join(part[0].upper() + part[1:] for part in name.split("_")) + "Entry")
                entry.options.map_entry = True
                typed(entry.field.add(name="key", number=1, label=1), self.pick(["string", "int32", "int64", "uint64", "bool"]))
                typed(entry.field.add(name="value", number=2, label=1), kind)
                kind = f"{full_name}.{entry.name}"
            typed(field, kind)
            if label == "oneof":
                field.oneof_index = 0
            if label == "optional":
                field.proto3_optional, field.oneof_index = True, len(message.oneof_decl)
                message.oneof_decl.add(name=f"_{name}")
        names.append(full_name)

    def proto_scalar(self, field):
        kind = Field.Type.Name(field.type)[5:].lower()
        if kind[-2:] in ("32", "64"):
            return self.integer(int(kind[-2:]), not kind.startswith(("u", "f")))
        return {"double": lambda: self.real(64), "float": lambda: self.real(32), "bool": lambda: self.pick([True, False]),
                "string": self.text, "bytes": self.bytes, "enum": lambda: self.pick([0, 1, 7])}[kind]()

    def fill(self, message):
        message.SetInParent()
        name, moment = message.DESCRIPTOR.full_name, self.moment()
        if name == "google.protobuf.Timestamp":
            message.FromNanoseconds(self.micros() * 1000 + self.pick([0, 1]))
        elif name == "google.protobuf.Duration":
            message.FromNanoseconds(self.integer(64))
        elif name == "google.protobuf.Struct":
            message.update({self.text(): self.json(1, False) for _ in self.some()})
        elif name == "google.protobuf.Value":
            holder = struct_pb2.Struct()
            holder["it"] = self.json(1, False)
            # JSON cannot tell a field without a value from one whose value is null, so a key has none of the latter.
            if self.is_key and holder["it"] is None:
                holder["it"] = True
            message.ParseFromString(holder.fields["it"].SerializeToString())
        elif name == "google.type.Date":
            message.year, message.month, message.day = self.pick([0, moment.year, moment.year]), moment.month, moment.day
        elif name == "google.type.TimeOfDay":
            message.hours, message.minutes, message.nanos = self.pick([24, moment.hour]), moment.minute, moment.microsecond * 1000
        elif name == "confluent.type.Decimal":
            unscaled = self.unscaled(30)
            size = (unscaled + (unscaled < 0)).bit_length() // 8 + 1
            message.value, message.precision = unscaled.to_bytes(size, "big", signed=True), len(str(abs(unscaled)))
            message.scale = 2 if self.is_key else self.pick([0, 2, 40, -3])
        else:
            for field in message.DESCRIPTOR.fields:
                if self.random.random() < 0.85:
                    self.fill_field(message, field)
        return message

    def fill_field(self, message, field):
        held, inner = getattr(message, field.name), field.message_type
        if inner is not None and inner.GetOptions().map_entry:
            for key in [self.proto_scalar(inner.fields[0]) for _ in self.some()]:
                if inner.fields[1].message_type is None:
                    held[key] = self.proto_scalar(inner.fields[1])
                elif key not in held:
                    self.fill(held[key])
        elif hasattr(held, "extend") and hasattr(held, "sort"):
            for _ in self.some():
                held.append(self.proto_scalar(field)) if inner is None else self.fill(held.add())
        elif inner is None:
            setattr(message, field.name, self.proto_scalar(field))
        else:
            self.fill(held)


def message_class(file, name):
    pool = descriptor_pool.DescriptorPool()
    for each in IMPORTS:
        pool.AddSerializedFile(each.DESCRIPTOR.serialized_pb)
    pool.AddSerializedFile(file.SerializeToString())
    return message_factory.GetMessageClass(pool.FindMessageTypeByName(name))


def proto_text(file):
    """The file as Confluent's registry returns it."""

    def type_of(field):
        return field.type_name or Field.Type.Name(field.type)[5:].lower()

    def text_of(message):
        entries = {each.name: each for each in message.nested_type if each.options.map_entry}
        lines, choices = [text_of(each) for each in message.nested_type if each.name not in entries], []
        for field in message.field:
            entry = entries.get(field.type_name.split(".")[-1])
            label = "optional " if field.proto3_optional else "repeated " if field.label == 3 else ""
            kind = f"map<{type_of(entry.field[0])}, {type_of(entry.field[1])}>" if entry else label + type_of(field)
            is_choice = field.HasField("oneof_index") and not field.proto3_optional
            (choices if is_choice else lines).append(f"{kind} {field.name} = {field.number};")
        return f"message {message.name} {{ {' '.join(lines)} {'oneof choice { ' + ' '.join(choices) + ' }' if choices else ''} }}"

    imports = [f'import "{name}";' for name in file.dependency]
    return "\n".join(['syntax = "proto3";', f"package {file.package};", *imports, *map(text_of, file.message_type),
                      "enum Color { NONE = 0; RED = 1; }"])
