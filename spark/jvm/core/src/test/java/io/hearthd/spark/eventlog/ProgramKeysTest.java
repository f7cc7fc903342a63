package io.hearthd.spark.eventlog;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.util.regex.Pattern;
import org.junit.jupiter.api.Test;

class ProgramKeysTest {
  private static final Pattern PATTERN = Pattern.compile("operatorsOwn" + ProgramKeys.MORE_KEYS);

  @Test
  void findsTheNamesOfKeys() {
    for (String name :
        new String[] {
          "fs.azure.account.key.shop.dfs.core.windows.net",
          "spark.hadoop.fs.azure.sas.fixed.token",
          "spark.executorEnv.AZURE_STORAGE_KEY",
          "spark.executorEnv.AZURE_STORAGE_CONNECTION_STRING",
          "spark.executorEnv.MYSQL_PWD",
          "spark.sql.catalog.lake.adls.connection-string.shop",
          "spark.kafka.sasl.jaas.config"
        }) {
      assertTrue(PATTERN.matcher(name).find(), name);
    }
  }

  @Test
  void leavesTheValuesOfTablePropertiesAlone() {
    for (String value : new String[] {"account_key", "id,api_key", "credential"}) {
      assertFalse(PATTERN.matcher(value).find(), value);
    }
  }
}
