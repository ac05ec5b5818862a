import com.fasterxml.jackson.databind.ObjectMapper;
import java.util.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.connect.data.*;
import org.apache.kafka.connect.json.JsonConverter;

/** Prints what Kafka's serializers and Connect's JsonConverter make of three people. */
public class Record {
  static final Map<String, List<Object>> topics = new TreeMap<>();

  public static void main(String[] args) throws Exception {
    Schema person = SchemaBuilder.struct().name("Person").field("name", Schema.STRING_SCHEMA).field("visits", Schema.INT32_SCHEMA).build();
    var text = new StringSerializer();
    var names = List.of("Ana", "Bruno", "Eva");
    var visits = List.of(3, 12, 7);
    for (int i = 0; i < names.size(); i++) {
      Struct row = new Struct(person).put("name", names.get(i)).put("visits", visits.get(i));
      String key = names.get(i).toLowerCase();
      add("text", null, text.serialize("", names.get(i) + " logged in"));
      add("json", text.serialize("", key), converter(false).fromConnectData("", person, row));
      add("numbers", new IntegerSerializer().serialize("", i + 1), new LongSerializer().serialize("", 1_000L * visits.get(i)));
      add("connect", converter(true).fromConnectData("", Schema.STRING_SCHEMA, key), converter(true).fromConnectData("", person, row));
      add("json-events", null, converter(false).fromConnectData("", person, row));
    }
    System.out.println(new ObjectMapper().writeValueAsString(topics));
  }

  static JsonConverter converter(boolean hasSchemas) {
    var converter = new JsonConverter();
    converter.configure(Map.of("schemas.enable", hasSchemas), false);
    return converter;
  }

  static void add(String topic, byte[] key, byte[] value) {
    Map<String, String> record = new TreeMap<>(Map.of("value", HexFormat.of().formatHex(value)));
    if (key != null) record.put("key", HexFormat.of().formatHex(key));
    topics.computeIfAbsent(topic, name -> new ArrayList<>()).add(record);
  }
}
