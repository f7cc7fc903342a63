package io.hearthd.spark.shuffle;

import java.io.File;
import java.util.HashMap;
import java.util.Map;
import org.apache.spark.SparkConf;
import org.apache.spark.network.sasl.SecretKeyHolder;
import org.apache.spark.network.util.ConfigProvider;
import scala.Tuple2;

/**
 * The secret and the settings with which one connection authenticates. Spark's server has one
 * cipher for all clients. But it asks for an application's secret before it reads the cipher, so
 * this class can choose the cipher of that application.
 */
final class Handshake extends ConfigProvider implements SecretKeyHolder {
  private final Map<String, String> settings = new HashMap<>();

  Handshake(SparkConf conf) {
    for (Tuple2<String, String> setting : conf.getAll()) {
      settings.put(setting._1(), setting._2());
    }
  }

  @Override
  public String getSaslUser(String app) {
    return "sparkSaslUser";
  }

  /** Spark limits a connection to the application that it has authenticated as. */
  @Override
  public String getSecretKey(String app) {
    String secret = ShuffleService.grant(app)[0];
    if (secret.isEmpty()) {
      throw new SecurityException(
          app + " has no secret; start the worker with --spark-secret-file");
    }
    // See launch.GCMFile in Go.
    if (new File(ShuffleService.grantFile(app).getParent(), ".hearth-shuffle-gcm").exists()) {
      settings.put("spark.network.crypto.cipher", "AES/GCM/NoPadding");
      settings.put("spark.network.crypto.authEngineVersion", "2");
    }
    return secret;
  }

  @Override
  public String get(String name) {
    return settings.get(name);
  }

  @Override
  public String get(String name, String fallback) {
    return settings.getOrDefault(name, fallback);
  }

  @Override
  public Iterable<Map.Entry<String, String>> getAll() {
    return settings.entrySet();
  }
}
