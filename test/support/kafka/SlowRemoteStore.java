import java.io.*;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.server.log.remote.storage.*;

/** A remote store in memory for tiered storage. After each change of the file `rsm.config.mark`, its first reads take longer than a Fetch waits. */
public class SlowRemoteStore implements RemoteStorageManager {
  static final int SLOW_READS = 4;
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
      if (Files.exists(mark) && readsByMark.merge(Files.readString(mark), 1, Integer::sum) <= SLOW_READS) Thread.sleep(SLOW_MS);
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

  static String nameOf(RemoteLogSegmentMetadata segment, Object part) {
    return segment.remoteLogSegmentId().id() + " " + part;
  }
}
