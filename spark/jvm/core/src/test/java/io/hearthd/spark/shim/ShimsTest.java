package io.hearthd.spark.shim;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import org.junit.jupiter.api.Test;

/** The packages below have shims for the group Runnable. */
class ShimsTest {
  private static final String LINKS = "io.hearthd.spark.shim.links";
  private static final String BROKEN = "io.hearthd.spark.shim.broken";
  private static final String ABSENT = "io.hearthd.spark.shim.absent";

  @Test
  void skipsShimsThatDoNotLink() {
    Runnable shim = Shims.firstThatLinks(Runnable.class, BROKEN, ABSENT, LINKS);
    assertEquals(LINKS + ".RunnableShim", shim.getClass().getName());
  }

  @Test
  void saysWhyNoShimLinks() {
    Exception e =
        assertThrows(
            IllegalStateException.class,
            () -> Shims.firstThatLinks(Runnable.class, BROKEN, ABSENT));
    assertEquals(
        "no shim links: [java.lang.NoSuchMethodError: rddInfos, java.lang.ClassNotFoundException: "
            + ABSENT
            + ".RunnableShim]",
        e.getMessage());
  }
}
