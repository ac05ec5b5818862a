import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.concurrent.CountDownLatch;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.BytesDeserializer;
import org.apache.kafka.common.serialization.Serde;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StoreQueryParameters;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.QueryableStoreTypes;
import org.apache.kafka.streams.state.ReadOnlyKeyValueStore;
import org.apache.kafka.streams.state.Stores;

/**
 * Reads a topic into memory in the two usual ways of the JVM. The arguments are `hashmap BROKERS TOPIC RECORDS` or
 * `globaltable BROKERS TOPIC RECORDS STATE_FOLDER`. It checks the table, and then prints the milliseconds that reading took.
 */
public class Replay {
    /** A node asks for as many bytes in one fetch. */
    private static final int FETCH_BYTES = 10 * 1024 * 1024;
    private static final int CHECKED_KEYS = 1000;

    public static void main(String[] args) throws Exception {
        int records = Integer.parseInt(args[3]);
        switch (args[0]) {
            case "hashmap" -> intoHashMap(args[1], args[2], records);
            case "globaltable" -> intoGlobalTable(args[1], args[2], records, args[4]);
            default -> throw new IllegalArgumentException(args[0]);
        }
        System.exit(0);
    }

    private static void intoHashMap(String brokers, String topic, int records) {
        Properties settings = new Properties();
        settings.put(ConsumerConfig.BOOTSTRAP_SERVERS_CONFIG, brokers);
        settings.put(ConsumerConfig.MAX_PARTITION_FETCH_BYTES_CONFIG, FETCH_BYTES);
        settings.put(ConsumerConfig.MAX_POLL_RECORDS_CONFIG, 10_000);
        settings.put(ConsumerConfig.RECEIVE_BUFFER_CONFIG, -1);
        Map<Bytes, byte[]> table = new HashMap<>();
        long started = System.nanoTime();
        KafkaConsumer<Bytes, byte[]> consumer =
            new KafkaConsumer<>(settings, new BytesDeserializer(), new ByteArrayDeserializer());
        List<TopicPartition> partitions = consumer.partitionsFor(topic).stream()
            .map(info -> new TopicPartition(topic, info.partition()))
            .collect(Collectors.toList());
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        for (long seen = 0; seen < records; ) {
            for (ConsumerRecord<Bytes, byte[]> record : consumer.poll(Duration.ofSeconds(1))) {
                table.put(record.key(), record.value());
                seen += 1;
            }
        }
        long ended = System.nanoTime();
        consumer.close();
        check(table.size(), records, table::get);
        System.out.println((ended - started) / 1e6);
    }

    private static void intoGlobalTable(String brokers, String topic, int records, String folder) throws Exception {
        Serde<Bytes> keys = Serdes.Bytes();
        Serde<byte[]> values = Serdes.ByteArray();
        Properties settings = new Properties();
        settings.put(StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, brokers);
        settings.put(StreamsConfig.APPLICATION_ID_CONFIG, "bench-" + topic);
        settings.put(StreamsConfig.STATE_DIR_CONFIG, folder);
        settings.put(StreamsConfig.globalConsumerPrefix(ConsumerConfig.MAX_PARTITION_FETCH_BYTES_CONFIG), FETCH_BYTES);
        settings.put(StreamsConfig.globalConsumerPrefix(ConsumerConfig.MAX_POLL_RECORDS_CONFIG), 10_000);
        settings.put(StreamsConfig.globalConsumerPrefix(ConsumerConfig.RECEIVE_BUFFER_CONFIG), -1);
        StreamsBuilder builder = new StreamsBuilder();
        builder.globalTable(
            topic,
            Consumed.with(keys, values),
            Materialized.<Bytes, byte[]>as(Stores.inMemoryKeyValueStore("table"))
                .withKeySerde(keys)
                .withValueSerde(values)
                .withCachingDisabled());
        CountDownLatch runs = new CountDownLatch(1);
        long started = System.nanoTime();
        KafkaStreams streams = new KafkaStreams(builder.build(), settings);
        streams.setUncaughtExceptionHandler(failure -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
            return null;
        });
        streams.setStateListener((state, before) -> {
            if (state == KafkaStreams.State.RUNNING) runs.countDown();
        });
        streams.start();
        // The table has been restored before that.
        runs.await();
        long ended = System.nanoTime();
        ReadOnlyKeyValueStore<Bytes, byte[]> table =
            streams.store(StoreQueryParameters.fromNameAndType("table", QueryableStoreTypes.keyValueStore()));
        check(table.approximateNumEntries(), records, table::get);
        System.out.println((ended - started) / 1e6);
    }

    /** Compares the table with `keyAt` and `valueAt` of keys.ts. */
    private static void check(long size, int records, Function<Bytes, byte[]> table) {
        if (size != records) throw new IllegalStateException("the table has " + size + " values");
        for (int index = 0; index < records; index += records / CHECKED_KEYS) {
            String key = String.format("key%012d", index);
            String value = new String(table.apply(Bytes.wrap(key.getBytes(StandardCharsets.UTF_8))), StandardCharsets.UTF_8);
            if (!value.equals(key + "v".repeat(85))) throw new IllegalStateException(key + " has the value " + value);
        }
    }
}
