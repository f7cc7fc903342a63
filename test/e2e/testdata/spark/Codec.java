import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.InputStream;
import org.apache.spark.SparkConf;
import org.apache.spark.io.CompressionCodec;
import org.apache.spark.io.CompressionCodec$;
import org.apache.spark.io.LZ4CompressionCodec;

/** Writes a word with the JVM's default codec, and prints what Spark's own LZ4 codec reads. */
public class Codec {
  public static void main(String[] args) throws Exception {
    SparkConf conf = new SparkConf();
    CompressionCodec codec = CompressionCodec$.MODULE$.createCodec(conf);
    ByteArrayOutputStream file = new ByteArrayOutputStream();
    DataOutputStream out = new DataOutputStream(codec.compressedOutputStream(file));
    out.writeUTF("rows");
    out.close();
    InputStream in = new ByteArrayInputStream(file.toByteArray());
    in = new LZ4CompressionCodec(conf).compressedInputStream(in);
    DataInputStream data = new DataInputStream(in);
    System.out.println(codec.getClass().getName() + " wrote: " + data.readUTF());
    data.close();
  }
}
