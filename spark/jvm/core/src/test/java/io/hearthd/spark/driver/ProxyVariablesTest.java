package io.hearthd.spark.driver;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.PasswordAuthentication;
import java.net.URI;
import java.util.HashMap;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

class ProxyVariablesTest {
  @ParameterizedTest
  @CsvSource(
      delimiter = '|',
      value = {
        "''                 | https://repo.test          | true",
        "''                 | http://repo.test           | false",
        "''                 | socket://repo.test:443     | false",
        "''                 | https://localhost:8081     | false",
        "''                 | https://127.0.0.2          | false",
        "''                 | https://[::1]              | false",
        "*                  | https://repo.test          | false",
        "a, Corp.test       | https://corp.test          | false",
        "corp.test          | https://Repo.Corp.test     | false",
        "corp.test          | https://mycorp.test        | true",
        ".corp.test         | https://repo.corp.test     | false",
        "*.corp.test        | https://repo.corp.test     | false",
        ".corp.test         | https://corp.test          | true",
        "repo.test:443      | https://repo.test          | false",
        "repo.test:443      | https://repo.test:8443     | true",
        "192.0.2.7          | https://192.0.2.7          | false",
        "2.7                | https://192.0.2.7          | true",
        "192.0.2.0/25       | https://192.0.2.127        | false",
        "192.0.2.0/25       | https://192.0.2.128        | true",
        "192.0.2.0/25       | https://repo.test          | true",
        "2001:db8::/32      | https://[2001:db8::1]      | false",
        "2001:db8::1        | https://[2001:db8:0::1]    | false",
        "[2001:db8::1]:8443 | https://[2001:db8::1]:8443 | false",
        "::/0               | https://192.0.2.7          | true",
      })
  void followsNoProxy(String noProxy, String url, boolean proxied) {
    ProxyVariables variables = of("HTTPS_PROXY", "proxy.test", "no_proxy", noProxy);
    assertEquals(proxied, variables.serverFor(URI.create(url)) != null);
  }

  @ParameterizedTest
  @CsvSource({
    "http://ann:p%40s+s@proxy.test:3128/, p@s+s",
    "ann:p@:/100%@proxy.test:3128, p@:/100%",
    "http://ann@proxy.test:3128, ''",
  })
  void readsThePassword(String value, String password) {
    ProxyVariables variables = of("https_proxy", value, "HTTPS_PROXY", "proxy.test:3128");
    PasswordAuthentication login = variables.login("proxy.test", 3128);
    assertEquals("ann", login.getUserName());
    assertEquals(password, new String(login.getPassword()));
    assertNull(variables.login("other.test", 3128));
  }

  @Test
  void defaultsToPort80() {
    assertEquals(80, of("http_proxy", "http://[::1]").serverFor(URI.create("http://a.test")).port);
  }

  @ParameterizedTest
  @ValueSource(strings = {"", "socks5://p:1080", "https://u:p@p:1", "p:99999", "not a URL"})
  void ignoresWhatJavaCannotUse(String value) {
    assertTrue(of("https_proxy", value).isEmpty());
  }

  private static ProxyVariables of(String... pairs) {
    Map<String, String> env = new HashMap<>();
    for (int i = 0; i < pairs.length; i += 2) {
      env.put(pairs[i], pairs[i + 1]);
    }
    return new ProxyVariables(env);
  }
}
