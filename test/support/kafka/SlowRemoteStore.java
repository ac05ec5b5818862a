import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.server.log.remote.storage.*;

/**
 * A remote store in memory for tiered storage. The text in the file `rsm.config.mark` chooses its fault. With "fails",
 * the first reads after each change of the file fail. With "narrow", every read takes time for each byte. With any
 * other text, the first reads take longer than a Fetch waits.
 */
public class SlowRemoteStore implements RemoteStorageManager {
  static final int FAULTY_READS = 4;
  static final int NARROW_BYTES_PER_MS = 4_000;
  static final int SLOW_MS = 700;

  final Map<String, byte[]> objects = new ConcurrentHashMap<>();
  final Map<String, Integer> readsByMark = new ConcurrentHashMap<>();
  Path mark;

  public void configure(Map<String, ?> settings) {
    mark = Path.of((String) settings.get("mark"));
  }

  public Optional<RemoteLogSegmentMetadata.CustomMetadata> copyLogSegmentData(RemoteLogSegmentMetadata segment, LogSegmentData data)
      throws RemoteStorageException {
    try {
      objects.put(nameOf(segment, "log"), Files.readAllBytes(data.logSegment()));
      objects.put(nameOf(segment, IndexType.OFFSET), Files.readAllBytes(data.offsetIndex()));
      objects.put(nameOf(segment, IndexType.TIMESTAMP), Files.readAllBytes(data.timeIndex()));
      return Optional.empty();
    } catch (IOException error) {
      throw new RemoteStorageException(error);
    }
  }

  public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int from) throws RemoteStorageException {
    return fetchLogSegment(segment, from, segment.segmentSizeInBytes() - 1);
  }

  public InputStream fetchLogSegment(RemoteLogSegmentMetadata segment, int from, int to) throws RemoteStorageException {
    try {
      String fault = Files.exists(mark) ? Files.readString(mark) : "";
      if (fault.contains("narrow")) return new NarrowStream(objects.get(nameOf(segment, "log")), from, to + 1 - from);
      if (!fault.isEmpty() && readsByMark.merge(fault, 1, Integer::sum) <= FAULTY_READS) {
        if (fault.contains("fails")) throw new IOException("The store is away");
        Thread.sleep(SLOW_MS);
      }
    } catch (IOException | InterruptedException error) {
      throw new RemoteStorageException(error);
    }
    return new ByteArrayInputStream(objects.get(nameOf(segment, "log")), from, to + 1 - from);
  }

  public InputStream fetchIndex(RemoteLogSegmentMetadata segment, IndexType type) throws RemoteStorageException {
    byte[] index = objects.get(nameOf(segment, type));
    if (index == null) throw new RemoteResourceNotFoundException("There is no index " + type);
    return new ByteArrayInputStream(index);
  }

  public void deleteLogSegmentData(RemoteLogSegmentMetadata segment) {}

  public void close() {}

  static class NarrowStream extends ByteArrayInputStream {
    NarrowStream(byte[] bytes, int from, int length) {
      super(bytes, from, length);
    }

    public synchronized int read(byte[] into, int at, int length) {
      int count = super.read(into, at, length);
      LockSupport.parkNanos(count * 1_000_000L / NARROW_BYTES_PER_MS);
      return count;
    }
  }

  static String nameOf(RemoteLogSegmentMetadata segment, Object part) {
    return segment.remoteLogSegmentId().id() + " " + part;
  }
}
