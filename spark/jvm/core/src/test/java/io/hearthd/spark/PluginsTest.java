package io.hearthd.spark;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import org.apache.spark.SparkConf;
import org.junit.jupiter.api.Test;

class PluginsTest {
  private static final String OURS = "io.hearthd.spark.HearthPlugin";

  private final SparkConf conf = new SparkConf(false);

  @Test
  void addCreatesTheList() {
    Plugins.add(conf, HearthPlugin.class);
    assertEquals(OURS, conf.get("spark.plugins.defaultList"));
  }

  @Test
  void addPutsThePluginFirstAndOnlyOnce() {
    conf.set(Plugins.PROPERTY, "a.A," + OURS + ",b.B");
    Plugins.add(conf, HearthPlugin.class);
    assertEquals(OURS + ",a.A,b.B", conf.get(Plugins.PROPERTY));
  }

  @Test
  void removeKeepsTheUsersPlugins() {
    conf.set(Plugins.PROPERTY, "a.A," + OURS + ",b.B");
    Plugins.remove(conf, HearthPlugin.class);
    assertEquals("a.A,b.B", conf.get(Plugins.PROPERTY));
  }

  @Test
  void removeUnsetsAnEmptyList() {
    conf.set(Plugins.PROPERTY, OURS);
    Plugins.remove(conf, HearthPlugin.class);
    assertFalse(conf.contains(Plugins.PROPERTY));
  }

  @Test
  void addExtensionAppends() {
    Plugins.addExtension(conf, String.class);
    Plugins.addExtension(conf, Long.class);
    assertEquals("java.lang.String,java.lang.Long", conf.get("spark.sql.extensions"));
  }
}
