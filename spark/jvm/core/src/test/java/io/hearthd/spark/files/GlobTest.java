package io.hearthd.spark.files;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

class GlobTest {
  @ParameterizedTest
  @CsvSource({
    "data/*.csv, data/a.csv, true",
    "data/*.csv, data/a.json, false",
    "data/*.csv, other/a.csv, false",
    "'{a/x,b/y}/*', b/y/part, true",
    "'{a/x,b/y}/*', b/x/part, false",
    // A reader lists a directory that matches, but ignores a file above the glob's depth.
    "data/*, data/2024/part, true",
    "data/*/part, data/2024, false",
    // It skips a hidden entry unless the glob names it.
    "data/*, data/_SUCCESS, false",
    "data/*, data/2024/.part.crc, false",
    "data/*, data/_day=1/part, true",
    "_data/*, _data/part, true",
    // An unlisted directory may contain anything.
    "data/*/*.csv, data/**, true",
    "data/*/*.csv, other/**, false",
  })
  void reaches(String glob, String name, boolean want) throws IOException {
    assertEquals(want, new Glob("/job/" + glob).reaches("/job/" + name));
  }
}
