import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.protobuf.DescriptorProtos.FieldDescriptorProto.Type;
import com.google.protobuf.DescriptorProtos.FileDescriptorProto;
import com.google.protobuf.Descriptors.Descriptor;
import com.google.protobuf.Descriptors.FileDescriptor;
import com.google.protobuf.DynamicMessage;
import io.apicurio.registry.serde.avro.*;
import io.apicurio.registry.serde.jsonschema.*;
import io.apicurio.registry.serde.protobuf.*;
import java.util.*;
import org.apache.avro.Schema;
import org.apache.avro.SchemaBuilder;
import org.apache.avro.generic.GenericRecordBuilder;
import org.apache.kafka.common.header.internals.RecordHeaders;
import org.apache.kafka.common.serialization.*;

/**
 * Runs Apicurio's own serializers. `write URL` prints records as JSON, with bytes in hex. `read URL` takes such records from its input, and
 * prints what the deserializers make of them. A topic's name has the type, the place of the id and its kind.
 */
@SuppressWarnings({"rawtypes", "unchecked"})
public class Serdes {
  static final ObjectMapper json = new ObjectMapper();
  static final HexFormat hex = HexFormat.of();

  public static void main(String[] args) throws Exception {
    var out = json.createArrayNode();
    if (args[0].equals("read")) {
      for (JsonNode record : json.readTree(System.in)) out.add(read(args[1], record));
    } else {
      for (String type : List.of("avro", "protobuf", "json"))
        for (String place : List.of("headers", "payload"))
          for (String id : List.of("globalId", "contentId")) out.add(write(args[1], type + "-" + place + "-" + id));
      out.add(write(args[1], "avro-headers-globalId-text"));
    }
    System.out.println(out);
    System.exit(0);
  }

  static Map<String, Object> settings(String url, String topic) {
    return new HashMap<>(Map.of(
        "apicurio.registry.url", url,
        "apicurio.registry.auto-register", "true",
        "apicurio.registry.headers.enabled", String.valueOf(topic.contains("headers")),
        "apicurio.registry.use-id", topic.split("-")[2],
        "apicurio.registry.avro.encoding", topic.endsWith("text") ? "JSON" : "BINARY"));
  }

  static ObjectNode write(String url, String topic) throws Exception {
    var headers = new RecordHeaders();
    var record = json.createObjectNode().put("topic", topic);
    for (String part : List.of("key", "value")) {
      boolean isKey = part.equals("key");
      String type = isKey ? "avro" : topic.split("-")[0];
      var settings = settings(url, topic);
      if (type.equals("json")) settings.put("apicurio.registry.artifact.schema.location", "user.json");
      Serializer serializer = switch (type) {
        case "avro" -> new AvroKafkaSerializer();
        case "protobuf" -> new ProtobufKafkaSerializer();
        default -> new JsonSchemaKafkaSerializer();
      };
      serializer.configure(settings, isKey);
      Object data = isKey ? key() : type.equals("avro") ? avro() : type.equals("json") ? json.readTree("{\"name\":\"Ana\"}") : protobuf();
      record.put(part, hex.formatHex(serializer.serialize(topic, headers, data)));
    }
    var shown = record.putObject("headers");
    headers.forEach(header -> shown.put(header.key(), hex.formatHex(header.value())));
    return record;
  }

  static ObjectNode read(String url, JsonNode record) {
    String topic = record.get("topic").asText();
    var headers = new RecordHeaders();
    record.get("headers").fields().forEachRemaining(each -> headers.add(each.getKey(), hex.parseHex(each.getValue().asText())));
    var found = json.createObjectNode();
    for (String part : List.of("key", "value")) {
      if (!record.hasNonNull(part)) continue;
      Deserializer deserializer = switch (part.equals("key") ? "avro" : topic.split("-")[0]) {
        case "avro" -> new AvroKafkaDeserializer();
        case "protobuf" -> new ProtobufKafkaDeserializer();
        default -> new JsonSchemaKafkaDeserializer();
      };
      var settings = settings(url, topic);
      // As a consumer with default settings, it takes the id from wherever it is.
      settings.remove("apicurio.registry.headers.enabled");
      if (topic.startsWith("protobuf")) settings.put("apicurio.registry.deserializer.value.return-class", DynamicMessage.class.getName());
      deserializer.configure(settings, part.equals("key"));
      found.put(part, deserializer.deserialize(topic, headers, hex.parseHex(record.get(part).asText())).toString().trim());
    }
    return found;
  }

  static Object key() {
    return new GenericRecordBuilder(SchemaBuilder.record("shop.Key").fields().requiredInt("id").endRecord()).set("id", 42).build();
  }

  static Object avro() {
    Schema city = SchemaBuilder.record("shop.City").fields().requiredString("zip").endRecord();
    Schema user = SchemaBuilder.record("shop.User").fields().requiredString("name").name("city").type(city).noDefault().endRecord();
    return new GenericRecordBuilder(user).set("name", "Ana").set("city", new GenericRecordBuilder(city).set("zip", "E1").build()).build();
  }

  /** The second message of a file that imports another. */
  static Object protobuf() throws Exception {
    var cities = FileDescriptorProto.newBuilder().setName("city.proto").setPackage("shop").setSyntax("proto3");
    cities.addMessageTypeBuilder().setName("City").addFieldBuilder().setName("zip").setNumber(1).setType(Type.TYPE_STRING);
    var imported = FileDescriptor.buildFrom(cities.build(), new FileDescriptor[0]);
    var users = FileDescriptorProto.newBuilder().setName("user.proto").setPackage("shop").setSyntax("proto3").addDependency("city.proto");
    users.addDependency("google/protobuf/timestamp.proto");
    users.addMessageTypeBuilder().setName("Address").addFieldBuilder().setName("street").setNumber(1).setType(Type.TYPE_STRING);
    var fields = users.addMessageTypeBuilder().setName("User");
    fields.addFieldBuilder().setName("name").setNumber(1).setType(Type.TYPE_STRING);
    fields.addFieldBuilder().setName("city").setNumber(2).setType(Type.TYPE_MESSAGE).setTypeName(".shop.City");
    fields.addFieldBuilder().setName("seen").setNumber(3).setType(Type.TYPE_MESSAGE).setTypeName(".google.protobuf.Timestamp");
    var imports = new FileDescriptor[] {imported, com.google.protobuf.TimestampProto.getDescriptor()};
    Descriptor user = FileDescriptor.buildFrom(users.build(), imports).findMessageTypeByName("User");
    Descriptor city = imported.findMessageTypeByName("City");
    var place = DynamicMessage.newBuilder(city).setField(city.findFieldByName("zip"), "E1").build();
    return DynamicMessage.newBuilder(user).setField(user.findFieldByName("name"), "Ana").setField(user.findFieldByName("city"), place).build();
  }
}
