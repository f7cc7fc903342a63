package io.hearthd.spark.driver;

import java.io.IOException;
import java.net.Authenticator;
import java.net.InetSocketAddress;
import java.net.PasswordAuthentication;
import java.net.Proxy;
import java.net.ProxySelector;
import java.net.SocketAddress;
import java.net.URI;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Makes Ivy, which downloads --packages and ivy:// URLs, follow https_proxy, http_proxy and
 * no_proxy. Java ignores these variables. Its own properties, such as https.proxyHost, would also
 * send the job's storage and the cluster's traffic through the proxy.
 *
 * <p>Ivy has no proxy setting and can run at any time, for example for ADD JAR. So this selector
 * stays installed, and recognizes Ivy's requests by the stack of the calling thread.
 */
final class PackageProxy extends ProxySelector {
  private static final String TUNNEL_SCHEMES = "jdk.http.auth.tunneling.disabledSchemes";

  private final ProxyVariables variables;
  private final ProxySelector others;

  private PackageProxy(ProxyVariables variables, ProxySelector others) {
    this.variables = variables;
    this.others = others;
  }

  /** Does nothing without a proxy, or if the job or the site has given Java one. */
  static void install() {
    ProxyVariables variables = new ProxyVariables(System.getenv());
    boolean configured =
        System.getProperty("http.proxyHost") != null
            || System.getProperty("https.proxyHost") != null
            || System.getProperty("socksProxyHost") != null;
    if (configured || variables.isEmpty()) {
      return;
    }
    // By default, Java sends no password to a proxy for an https URL. It reads the property once.
    if (System.getProperty(TUNNEL_SCHEMES) == null) {
      System.setProperty(TUNNEL_SCHEMES, "");
    }
    PackageProxy selector = new PackageProxy(variables, ProxySelector.getDefault());
    ProxySelector.setDefault(selector);
    Authenticator.setDefault(selector.new Password()); // Ivy's own falls back to it
  }

  private static boolean calledByIvy() {
    return Arrays.stream(Thread.currentThread().getStackTrace())
        .anyMatch(frame -> frame.getClassName().startsWith("org.apache.ivy."));
  }

  @Override
  public List<Proxy> select(URI uri) {
    ProxyVariables.Server server = uri == null ? null : variables.serverFor(uri);
    if (server == null || !calledByIvy()) {
      return others.select(uri);
    }
    InetSocketAddress address = InetSocketAddress.createUnresolved(server.host, server.port);
    return Collections.singletonList(new Proxy(Proxy.Type.HTTP, address));
  }

  @Override
  public void connectFailed(URI uri, SocketAddress address, IOException e) {
    if (calledByIvy()) { // Ivy's report would name only the repository
      System.err.println("WARNING: Hearth: cannot use the proxy " + address + ": " + e);
    }
    others.connectFailed(uri, address, e);
  }

  /** Gives the proxy's password only to the proxy, and only for Ivy. */
  private final class Password extends Authenticator {
    private final AtomicBoolean warned = new AtomicBoolean();

    @Override
    protected PasswordAuthentication getPasswordAuthentication() {
      if (getRequestorType() != RequestorType.PROXY || !calledByIvy()) {
        return null;
      }
      PasswordAuthentication login = variables.login(getRequestingHost(), getRequestingPort());
      if (login == null && !warned.getAndSet(true)) {
        System.err.println(
            "WARNING: Hearth: the proxy "
                + getRequestingHost()
                + " needs a password for --packages; an operator can put it into"
                + " network.https_proxy and add \"*_proxy\" to worker.pass_env");
      }
      return login;
    }
  }
}
