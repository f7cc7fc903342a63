package org.apache.spark.ui;

import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.security.MessageDigest;
import java.util.Base64;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.crypto.Mac;
import javax.crypto.spec.SecretKeySpec;
import javax.servlet.Filter;
import javax.servlet.FilterChain;
import javax.servlet.FilterConfig;
import javax.servlet.ServletException;
import javax.servlet.ServletRequest;
import javax.servlet.ServletResponse;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;

/**
 * Admits to the UI of Spark 3 only the tokens of guard.UIToken. It has the name and the parameter
 * of the filter in Spark 4, so that one properties file serves both.
 */
public final class JWSFilter implements Filter {
  /** The groups are the signed part, the claims and the signature. */
  private static final Pattern BEARER = Pattern.compile("Bearer ([\\w-]+\\.([\\w-]+))\\.([\\w-]+)");

  private static final Pattern CLAIMS = Pattern.compile("\\{\"exp\":(\\d+)\\}");

  private SecretKeySpec key;

  @Override
  public void init(FilterConfig config) {
    key = new SecretKeySpec(decode(config.getInitParameter("secretKey")), "HmacSHA256");
  }

  @Override
  public void destroy() {}

  @Override
  public void doFilter(ServletRequest request, ServletResponse response, FilterChain chain)
      throws IOException, ServletException {
    if (isValid(((HttpServletRequest) request).getHeader("Authorization"))) {
      chain.doFilter(request, response);
    } else {
      ((HttpServletResponse) response)
          .sendError(
              HttpServletResponse.SC_FORBIDDEN, "Open this UI from the web UI of a Hearth master.");
    }
  }

  private boolean isValid(String authorization) {
    Matcher token = BEARER.matcher(authorization == null ? "" : authorization);
    if (!token.matches()) {
      return false;
    }
    try {
      Mac mac = Mac.getInstance(key.getAlgorithm());
      mac.init(key);
      if (!MessageDigest.isEqual(
          mac.doFinal(token.group(1).getBytes(StandardCharsets.UTF_8)), decode(token.group(3)))) {
        return false;
      }
      Matcher claims = CLAIMS.matcher(new String(decode(token.group(2)), StandardCharsets.UTF_8));
      return claims.matches()
          && System.currentTimeMillis() / 1000L < Long.parseLong(claims.group(1));
    } catch (Exception malformed) {
      return false;
    }
  }

  private static byte[] decode(String text) {
    return Base64.getUrlDecoder().decode(text);
  }
}
