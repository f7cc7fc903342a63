package io.hearthd.spark.kerberos;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.IOException;
import java.net.URI;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.RawLocalFileSystem;
import org.apache.hadoop.io.Text;
import org.apache.hadoop.security.Credentials;
import org.apache.hadoop.security.token.Token;
import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;

final class FileSystemTokensTest {
  /** The host in its URL says whether it issues a token, needs none, or is down. */
  public static final class Mock extends RawLocalFileSystem {
    private String host;

    @Override
    public void initialize(URI uri, Configuration conf) throws IOException {
      super.initialize(uri, conf);
      host = uri.getHost();
    }

    @Override
    public String getCanonicalServiceName() {
      return host;
    }

    @Override
    public Token<?> getDelegationToken(String renewer) throws IOException {
      if (host.equals("down")) {
        throw new IOException("Cannot issue delegation token. Name node is in safe mode.");
      }
      return host.equals("open") ? null : new Token<>();
    }
  }

  private static boolean areMissing(String defaultFs, String others, String... obtained) {
    Configuration hadoop = new Configuration(false);
    hadoop.set("fs.mock.impl", Mock.class.getName());
    hadoop.set("fs.defaultFS", defaultFs);
    Credentials credentials = new Credentials();
    for (String service : obtained) {
      credentials.addToken(new Text(service), new Token<>());
    }
    SparkConf conf = new SparkConf(false).set("spark.kerberos.access.hadoopFileSystems", others);
    return FileSystemTokens.areMissing(credentials, conf, hadoop);
  }

  @Test
  void aFileSystemIsDownOrHasRecovered() {
    assertTrue(areMissing("mock://down", ""));
    assertTrue(areMissing("mock://up", ""));
    assertTrue(areMissing("mock://up", "mock://open, mock://down", "up"));
  }

  @Test
  void eachFileSystemHasItsTokenOrNeedsNone() {
    assertFalse(areMissing("file:///", ""));
    assertFalse(areMissing("mock://down", "mock://open,mock://up", "down", "up"));
  }
}
