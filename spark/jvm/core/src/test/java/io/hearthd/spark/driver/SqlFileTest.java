package io.hearthd.spark.driver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.CharConversionException;
import java.io.IOException;
import org.junit.jupiter.api.Test;

class SqlFileTest {
  private static final String SQL = "-- report\r\nSELECT 'Zürich';\r\n";

  @Test
  void followsAByteOrderMark() throws IOException {
    String want = "-- report\nSELECT 'Zürich';";
    assertEquals(want, SqlFile.decode(SQL.getBytes("UTF-8")));
    for (String encoding : new String[] {"UTF-8", "UTF-16LE", "UTF-16BE"}) {
      assertEquals(want, SqlFile.decode(("\uFEFF" + SQL).getBytes(encoding)), encoding);
    }
  }

  private static String refusal(String text, String encoding) {
    return assertThrows(
            CharConversionException.class, () -> SqlFile.decode(text.getBytes(encoding)))
        .getMessage();
  }

  @Test
  void namesTheLineThatIsNotUtf8() {
    assertEquals("is not UTF-8 in line 2", refusal(SQL, "ISO-8859-1"));
    assertEquals("is not UTF-8 in line 1", refusal("SELECT 1", "UTF-16LE"));
    assertEquals("is not UTF-8 in line 1", refusal("\uFEFFSELECT 1", "UTF-32LE"));
  }
}
