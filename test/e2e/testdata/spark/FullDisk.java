import java.io.IOException;
import java.io.OutputStream;
import org.apache.spark.SparkConf;
import org.apache.spark.serializer.KryoSerializer;
import org.apache.spark.serializer.SerializationStream;
import org.apache.spark.serializer.SerializerInstance;
import org.apache.spark.serializer.SerializerManager;
import org.apache.spark.storage.ShuffleBlockId;
import scala.Option;
import scala.reflect.ClassTag$;

/**
 * Writes a shuffle block with Kryo and each codec. It prints the size of the block, and for how
 * many smaller amounts of free space the write reports no error.
 */
public class FullDisk extends OutputStream {
  private final int free;
  private int used;

  private FullDisk(int free) {
    this.free = free;
  }

  @Override
  public void write(int b) throws IOException {
    if (used == free) {
      throw new IOException("No space left on device");
    }
    used++;
  }

  public static void main(String[] args) {
    SerializerInstance kryo = new KryoSerializer(new SparkConf()).newInstance();
    for (String codec : new String[] {"default", "lz4", "zstd", "snappy", "lzf", "none"}) {
      SparkConf conf = new SparkConf();
      if (codec.equals("none")) {
        conf.set("spark.shuffle.compress", "false");
      } else if (!codec.equals("default")) {
        conf.set("spark.io.compression.codec", codec);
      }
      SerializerManager streams = new SerializerManager(null, conf, Option.empty());
      FullDisk large = new FullDisk(Integer.MAX_VALUE);
      writeBlock(streams, kryo, large);
      int unreported = 0;
      for (int free = large.used - 1; free >= 0; free -= 100) {
        if (writeBlock(streams, kryo, new FullDisk(free))) {
          unreported++;
        }
      }
      System.out.println(codec + ": " + large.used + " bytes, " + unreported + " unreported");
    }
    System.exit(0); // LZF has started threads
  }

  /** Makes the calls of DiskBlockObjectWriter, and reports whether they have succeeded. */
  private static boolean writeBlock(SerializerManager streams, SerializerInstance kryo, FullDisk disk) {
    try {
      OutputStream compressed = streams.wrapStream(new ShuffleBlockId(0, 0L, 0), disk);
      SerializationStream rows = kryo.serializeStream(compressed);
      for (int i = 0; i < 1000; i++) {
        rows.writeObject("GET /orders/" + i + " 200", ClassTag$.MODULE$.Object());
      }
      rows.flush();
      compressed.flush();
      rows.close();
      return true;
    } catch (Exception e) {
      if (!e.toString().contains("No space left")) {
        throw new IllegalStateException(e);
      }
      return false;
    }
  }
}
