package io.hearthd.spark.shim.spark4;

import io.hearthd.spark.shim.Storage;
import java.io.File;
import org.apache.hadoop.conf.Configuration;
import org.apache.spark.ReadOnlySparkConf;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.SparkHadoopUtil$;
import org.apache.spark.util.Utils$;
import scala.Function2;
import scala.Function6;

/** For the releases whose methods take a ReadOnlySparkConf. */
public final class StorageShim implements Storage {
  private final Function2<SparkHadoopUtil$, ReadOnlySparkConf, Configuration> newConfiguration =
      SparkHadoopUtil$::newConfiguration;
  private final Function6<Utils$, String, File, String, ReadOnlySparkConf, Configuration, File>
      doFetchFile = Utils$::doFetchFile;

  @Override
  public Configuration hadoopConf(SparkConf conf) {
    return newConfiguration.apply(SparkHadoopUtil$.MODULE$, conf);
  }

  @Override
  public void fetch(String url, File target, SparkConf conf) {
    doFetchFile.apply(
        Utils$.MODULE$, url, target.getParentFile(), target.getName(), conf, hadoopConf(conf));
  }
}
