package io.hearthd.spark.shim.spark3;

import io.hearthd.spark.history.Requests;
import java.io.IOException;
import javax.servlet.Filter;
import javax.servlet.FilterChain;
import javax.servlet.FilterConfig;
import javax.servlet.ServletException;
import javax.servlet.ServletRequest;
import javax.servlet.ServletResponse;
import javax.servlet.http.HttpServletRequest;
import javax.servlet.http.HttpServletResponse;

/** Puts {@link Requests} in front of the History Server of Spark 3. */
public final class HistoryFilter implements Filter {
  @Override
  public void init(FilterConfig config) {}

  @Override
  public void destroy() {}

  @Override
  public void doFilter(ServletRequest in, ServletResponse out, FilterChain chain)
      throws IOException, ServletException {
    HttpServletRequest request = (HttpServletRequest) in;
    HttpServletResponse response = (HttpServletResponse) out;
    if (!Requests.isFromMaster(request::getHeader)) {
      response.sendError(403, Requests.REFUSAL);
    } else if (Requests.begin(request::getHeader, response::setHeader)) {
      try {
        chain.doFilter(in, out);
      } finally {
        Requests.end();
      }
    }
  }
}
