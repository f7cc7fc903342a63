package io.hearthd.spark.driver;

import java.io.UnsupportedEncodingException;
import java.math.BigInteger;
import java.net.InetAddress;
import java.net.PasswordAuthentication;
import java.net.URI;
import java.net.URLDecoder;
import java.net.UnknownHostException;
import java.util.HashMap;
import java.util.Locale;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The variables http_proxy, https_proxy and no_proxy. The rules are those of
 * golang.org/x/net/http/httpproxy, which the worker applies to its own downloads.
 */
final class ProxyVariables {
  /** Matches the only kind of proxy that Java can use for both schemes: plain HTTP. */
  private static final Pattern SERVER =
      Pattern.compile(
          "(?i)(?:http://|(?!\\w+://))(?:([^:]*)(?::(.*))?@)?([\\w.-]+|\\[[\\p{XDigit}:.]+\\])(?::(\\d{1,5}))?/?");

  private static final Pattern WITH_PORT = Pattern.compile("([^:]*|\\[.*\\]):(\\d+)");
  private static final Pattern NETWORK = Pattern.compile("(.*)/(\\d{1,3})");

  /** Matches only text that InetAddress parses or rejects without asking DNS. */
  private static final Pattern ADDRESS =
      Pattern.compile(
          "((25[0-5]|2[0-4]\\d|1?\\d?\\d)(\\.(?!$)|$)){4}|\\[?\\p{XDigit}*:[\\p{XDigit}:.]+\\]?");

  /** An HTTP proxy. */
  static final class Server {
    String host;
    int port;
    PasswordAuthentication login; // may be null
  }

  private final Map<String, Server> byScheme = new HashMap<>();
  private final String[] direct;

  ProxyVariables(Map<String, String> env) {
    direct = get(env, "no_proxy").toLowerCase(Locale.ROOT).split(",");
    for (String scheme : new String[] {"http", "https"}) {
      Server server = parse(get(env, scheme + "_proxy"));
      if (server != null) {
        byScheme.put(scheme, server);
      }
    }
  }

  /** Prefers the lower case, because worker.pass_env may let a password through only there. */
  private static String get(Map<String, String> env, String name) {
    String value = env.getOrDefault(name, "");
    return (value.isEmpty() ? env.getOrDefault(name.toUpperCase(Locale.ROOT), "") : value).trim();
  }

  private static Server parse(String value) {
    Matcher m = SERVER.matcher(value);
    if (!m.matches()) {
      return null;
    }
    Server server = new Server();
    server.host = m.group(3);
    server.port = m.group(4) == null ? 80 : Integer.parseInt(m.group(4));
    if (m.group(1) != null) {
      String password = m.group(2) == null ? "" : unescape(m.group(2));
      server.login = new PasswordAuthentication(unescape(m.group(1)), password.toCharArray());
    }
    return server.port <= 65535 ? server : null;
  }

  private static String unescape(String text) {
    try {
      return URLDecoder.decode(text.replace("+", "%2B"), "UTF-8");
    } catch (IllegalArgumentException | UnsupportedEncodingException e) {
      return text; // a "%" that is no escape
    }
  }

  boolean isEmpty() {
    return byScheme.isEmpty();
  }

  /** Returns the user and password for a proxy, or null. */
  PasswordAuthentication login(String host, int port) {
    for (Server server : byScheme.values()) {
      if (server.host.equalsIgnoreCase(host) && server.port == port && server.login != null) {
        return server.login;
      }
    }
    return null;
  }

  /** Returns the proxy for a URL, or null for a direct connection. */
  Server serverFor(URI url) {
    Server server = byScheme.get(url.getScheme());
    if (server == null || url.getHost() == null) {
      return null;
    }
    String host = url.getHost().toLowerCase(Locale.ROOT);
    InetAddress address = literal(host);
    if (host.equals("localhost") || (address != null && address.isLoopbackAddress())) {
      return null;
    }
    int port = url.getPort() >= 0 ? url.getPort() : url.getScheme().equals("https") ? 443 : 80;
    for (String entry : direct) {
      if (!entry.trim().isEmpty() && covers(entry.trim(), host, port)) {
        return null;
      }
    }
    return server;
  }

  /** Reports whether an entry of no_proxy covers a host. */
  private static boolean covers(String entry, String host, int port) {
    InetAddress address = literal(host);
    Matcher m = NETWORK.matcher(entry);
    if (m.matches()) {
      return inNetwork(address, literal(m.group(1)), Integer.parseInt(m.group(2)));
    }
    m = WITH_PORT.matcher(entry);
    if (m.matches()) {
      return m.group(2).equals(String.valueOf(port)) && covers(m.group(1), host, port);
    }
    if (entry.equals("*")) {
      return true;
    }
    if (address != null) {
      return address.equals(literal(entry));
    }
    String domain = entry.startsWith("*.") ? entry.substring(1) : entry;
    return host.equals(domain) || host.endsWith(domain.startsWith(".") ? domain : "." + domain);
  }

  private static boolean inNetwork(InetAddress address, InetAddress network, int prefix) {
    if (address == null || network == null || address.getClass() != network.getClass()) {
      return false;
    }
    byte[] bytes = address.getAddress();
    BigInteger differing = new BigInteger(1, bytes).xor(new BigInteger(1, network.getAddress()));
    return differing.bitLength() <= 8 * bytes.length - prefix;
  }

  /** Returns the IP address that text spells, or null. */
  private static InetAddress literal(String text) {
    try {
      return ADDRESS.matcher(text).matches() ? InetAddress.getByName(text) : null;
    } catch (UnknownHostException e) {
      return null;
    }
  }
}
