import com.fasterxml.jackson.databind.*;
import java.io.*;
import java.math.*;
import java.util.*;
import java.util.function.Supplier;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.data.Date;
import org.apache.kafka.connect.json.JsonConverter;

/** As serializers.py, with Connect's JsonConverter and Kafka's serializers of numbers. */
public class Serializers {
  record Type(SchemaBuilder schema, Supplier<Object> value) {}

  static final int RECORDS = 8;
  static final long DAY_MS = 86_400_000L;
  static final HexFormat HEX = HexFormat.of();
  static final Map<String, JsonConverter> converters = new HashMap<>();
  static Random random;
  static boolean isKey;

  public static void main(String[] args) throws IOException {
    var json = new ObjectMapper();
    var lines = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
    var out = new PrintStream(System.out, true, "UTF-8");
    for (String line; (line = lines.readLine()) != null; ) {
      JsonNode request = json.readTree(line);
      String kind = request.get("kind").asText();
      isKey = request.get("part").asText().equals("key");
      List<Object> answer = new ArrayList<>();
      try {
        if (request.has("records")) {
          for (JsonNode record : request.get("records")) answer.add(meaning(kind, HEX.parseHex(record.get("hex").asText())));
        } else {
          random = new Random(new SplittableRandom(request.get("seed").asLong()).nextLong());
          for (byte[] bytes : write(kind)) if (bytes != null) answer.add(Map.of("hex", HEX.formatHex(bytes)));
        }
        out.println(json.writeValueAsString(answer));
      } catch (RuntimeException error) {
        out.println(json.writeValueAsString(Map.of("error", error.toString())));
      }
    }
  }

  static JsonConverter converter(String kind, String decimals) {
    return converters.computeIfAbsent(kind + decimals, name -> {
      var converter = new JsonConverter();
      converter.configure(Map.of("schemas.enable", kind.equals("connect"), "decimal.format", decimals), false);
      return converter;
    });
  }

  /** Half of the values come again, with a second version of the schema. */
  static List<byte[]> write(String kind) {
    List<byte[]> records = new ArrayList<>();
    if (!kind.startsWith("connect")) {
      for (int i = 0; i < RECORDS; i++) {
        long number = integer(kind.equals("int") ? 32 : 64);
        records.add(kind.equals("int") ? new IntegerSerializer().serialize("", (int) number) : new LongSerializer().serialize("", number));
      }
      return records;
    }
    String decimals = kind.equals("connect") || !isKey ? pick("BASE64", "NUMERIC") : "BASE64";
    var converter = converter(kind, decimals);
    Type type = random.nextInt(4) > 0 ? struct(3) : type(1);
    List<Object> values = new ArrayList<>();
    for (int i = 0; i < RECORDS; i++) values.add(type.value.get());
    for (Object value : values) records.add(converter.fromConnectData("", type.schema, value));
    type.schema.doc("The second version.");
    // The converter remembers a schema's JSON.
    converters.values().remove(converter);
    converter = converter(kind, decimals);
    for (Object value : values.subList(0, RECORDS / 2)) records.add(converter.fromConnectData("", type.schema, value));
    return records;
  }

  static String meaning(String kind, byte[] bytes) {
    if (kind.equals("int")) return new IntegerDeserializer().deserialize("", bytes).toString();
    if (kind.equals("long")) return new LongDeserializer().deserialize("", bytes).toString();
    SchemaAndValue read = converter(kind, "BASE64").toConnectData("", bytes);
    // A consumer without the converter sees whether decimals are numbers.
    return text(read.value()) + " " + hasNumericDecimal(read.schema(), payloadOf(bytes));
  }

  static JsonNode payloadOf(byte[] bytes) {
    try {
      return new ObjectMapper().readTree(bytes).path("payload");
    } catch (IOException error) {
      throw new UncheckedIOException(error);
    }
  }

  static boolean hasNumericDecimal(Schema schema, JsonNode json) {
    if (schema == null) return false;
    if (schema.type() == Schema.Type.STRUCT) return schema.fields().stream().anyMatch(f -> hasNumericDecimal(f.schema(), json.path(f.name())));
    if (schema.type() == Schema.Type.ARRAY) return hasNumericDecimal(schema.valueSchema(), json.path(0));
    return Decimal.LOGICAL_NAME.equals(schema.name()) && json.isNumber();
  }

  static String text(Object value) {
    if (value instanceof Struct struct) return struct.schema().fields().stream().map(f -> f.name() + "=" + text(struct.get(f))).toList().toString();
    if (value instanceof Map<?, ?> map) return "Map" + map.entrySet().stream().map(e -> text(e.getKey()) + "=" + text(e.getValue())).sorted().toList();
    if (value instanceof List<?> list) return list.stream().map(Serializers::text).toList().toString();
    if (value instanceof byte[] bytes) return "0x" + HEX.formatHex(bytes);
    if (value instanceof java.util.Date date) return date.toInstant().toString();
    return value == null ? "null" : value.getClass().getSimpleName() + "(" + value + ")";
  }

  @SafeVarargs
  static <T> T pick(T... values) {
    return values[random.nextInt(values.length)];
  }

  static long integer(int bits) {
    return pick(0L, 1L, -1L, 42L, Long.MIN_VALUE >> (64 - bits), Long.MAX_VALUE >> (64 - bits), (1L << 53) + 1, random.nextLong()) << (64 - bits) >> (64 - bits);
  }

  /** The converter reads NaN and the infinities as 0, so it cannot tell whether they were kept. */
  static double real(double any, double max) {
    double value = pick(0.0, isKey ? 0.0 : -0.0, 0.1, 1e20, 2e23, 1e-7, 0x1p63, max, any, any);
    return Double.isFinite(value) ? value : 1;
  }

  static String string() {
    return pick("", "a", "ana", "42", "1.0", "null", "true", "\"a\"", "{\"id\":1}", " a ", "a+%20&", "\u00d1\ud83d\ude00", "\0", "\\", "\n", "__proto__");
  }

  static Type struct(int depth) {
    var names = new ArrayList<>(List.of("id", "name", "shop_id", "constructor", "a b", "type", "after", "1"));
    Collections.shuffle(names, random);
    SchemaBuilder schema = SchemaBuilder.struct().name("laws.Row");
    Map<String, Type> fields = new LinkedHashMap<>();
    for (String name : names.subList(0, isKey ? pick(1, 1, 2, 3) : pick(1, 3, 6))) {
      Type type = type(depth - 1);
      if (random.nextInt(3) == 0) type.schema.optional();
      if (random.nextInt(5) == 0 && type.schema.type().isPrimitive() && type.schema.type() != Schema.Type.BYTES) type.schema.defaultValue(type.value.get());
      fields.put(name, type);
      schema.field(name, type.schema);
    }
    return new Type(schema, () -> {
      Struct struct = new Struct(schema);
      fields.forEach((name, type) -> struct.put(name, type.schema.isOptional() && random.nextInt(3) == 0 ? null : type.value.get()));
      return struct;
    });
  }

  static Type type(int depth) {
    switch (random.nextInt(depth > 0 ? 19 : 15)) {
      case 0: return new Type(SchemaBuilder.int8(), () -> (byte) integer(8));
      case 1: return new Type(SchemaBuilder.int16(), () -> (short) integer(16));
      case 2: return new Type(SchemaBuilder.int32(), () -> (int) integer(32));
      case 3: return new Type(SchemaBuilder.int64(), () -> integer(64));
      case 4: return new Type(SchemaBuilder.float32(), () -> (float) real(Float.intBitsToFloat(random.nextInt()), Float.MAX_VALUE));
      case 5: return new Type(SchemaBuilder.float64(), () -> real(Double.longBitsToDouble(random.nextLong()), Double.MAX_VALUE));
      case 6: return new Type(SchemaBuilder.bool(), random::nextBoolean);
      case 7: return new Type(SchemaBuilder.string(), Serializers::string);
      case 8: return new Type(SchemaBuilder.bytes(), () -> BigInteger.valueOf(integer(32)).toByteArray());
      case 9:
        int scale = pick(0, 2, 20, -2);
        return new Type(Decimal.builder(scale), () -> new BigDecimal(BigInteger.valueOf(integer(64)).pow(pick(1, 3)), scale));
      case 10: return new Type(Date.builder(), () -> new java.util.Date(integer(pick(16, 32)) * DAY_MS));
      case 11: return new Type(Time.builder(), () -> new java.util.Date(Math.floorMod(integer(32), DAY_MS)));
      case 12: return new Type(Timestamp.builder(), () -> new java.util.Date(integer(pick(42, 64))));
      case 13:
        String name = pick("MicroTime", "NanoTime", "Timestamp", "MicroTimestamp", "NanoTimestamp");
        return new Type(SchemaBuilder.int64().name("io.debezium.time." + name), () -> integer(pick(36, 64)));
      case 14:
        var variable = SchemaBuilder.struct().name("io.debezium.data.VariableScaleDecimal").field("scale", Schema.INT32_SCHEMA).field("value", Schema.BYTES_SCHEMA);
        return new Type(variable, () -> new Struct(variable).put("scale", isKey ? 2 : pick(0, 2, 30)).put("value", BigInteger.valueOf(integer(64)).toByteArray()));
      case 15:
        Type item = type(depth - 1);
        return new Type(SchemaBuilder.array(item.schema), () -> java.util.stream.Stream.generate(item.value).limit(random.nextInt(3)).toList());
      case 16:
        Type key = pick(new Type(SchemaBuilder.string(), Serializers::string), new Type(SchemaBuilder.int64(), () -> integer(64)));
        Type value = type(depth - 1);
        return new Type(SchemaBuilder.map(key.schema, value.schema), () -> {
          Map<Object, Object> map = new HashMap<>();
          for (int i = random.nextInt(3); i > 0; i--) map.put(key.value.get(), value.value.get());
          return map;
        });
      default: return struct(depth);
    }
  }
}
