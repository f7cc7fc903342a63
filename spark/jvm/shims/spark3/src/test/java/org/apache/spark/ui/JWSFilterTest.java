package org.apache.spark.ui;

import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;

import java.lang.reflect.Proxy;
import java.util.Base64;
import java.util.function.Function;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import javax.servlet.FilterConfig;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;
import org.junit.jupiter.api.Test;

class JWSFilterTest {
  private static final String KEY = "the key of this driver";
  private static final long NOW = System.currentTimeMillis() / 1000;
  private static final String FRESH = "{\"exp\":" + (NOW + 600) + "}";

  @Test
  void admitsAFreshToken() throws Exception {
    assertEquals("admitted", respond(bearer(KEY, FRESH)));
  }

  @Test
  void refusesAnExpiredToken() throws Exception {
    assertEquals("403", respond(bearer(KEY, "{\"exp\":" + NOW + "}")));
  }

  @Test
  void refusesATokenThatNeverExpires() throws Exception {
    assertEquals("403", respond(bearer(KEY, "{}")));
  }

  @Test
  void refusesAnotherKey() throws Exception {
    assertEquals("403", respond(bearer("another key", FRESH)));
  }

  @Test
  void refusesMissingAndMalformedTokens() throws Exception {
    assertEquals("403", respond(null));
    assertEquals("403", respond("Bearer a.b.c"));
    assertEquals(
        "403", respond("Bearer " + encode("{\"alg\":\"none\"}") + "." + encode(FRESH) + "."));
  }

  /** Returns "admitted", or the status of the error. */
  private static String respond(String authorization) throws Exception {
    StringBuilder outcome = new StringBuilder();
    JWSFilter filter = new JWSFilter();
    filter.init(stub(FilterConfig.class, name -> name.equals("secretKey") ? encode(KEY) : null));
    filter.doFilter(
        stub(HttpServletRequest.class, name -> name.equals("Authorization") ? authorization : null),
        stub(HttpServletResponse.class, outcome::append),
        (request, response) -> outcome.append("admitted"));
    return outcome.toString();
  }

  /** Returns an object whose methods all pass their first argument to a function. */
  private static <T> T stub(Class<T> type, Function<Object, Object> function) {
    return type.cast(
        Proxy.newProxyInstance(
            type.getClassLoader(),
            new Class<?>[] {type},
            (proxy, method, args) -> function.apply(args[0])));
  }

  /** Signs like guard.UIToken. */
  private static String bearer(String key, String claims) throws Exception {
    String signed = encode("{\"alg\":\"HS256\"}") + "." + encode(claims);
    Mac mac = Mac.getInstance("HmacSHA256");
    mac.init(new SecretKeySpec(key.getBytes(UTF_8), "HmacSHA256"));
    return "Bearer " + signed + "." + encode(mac.doFinal(signed.getBytes(UTF_8)));
  }

  private static String encode(String text) {
    return encode(text.getBytes(UTF_8));
  }

  private static String encode(byte[] bytes) {
    return Base64.getUrlEncoder().withoutPadding().encodeToString(bytes);
  }
}
