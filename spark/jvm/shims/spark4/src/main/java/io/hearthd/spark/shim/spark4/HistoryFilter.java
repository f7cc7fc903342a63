package io.hearthd.spark.shim.spark4;

import io.hearthd.spark.history.Requests;
import jakarta.servlet.Filter;
import jakarta.servlet.FilterChain;
import jakarta.servlet.FilterConfig;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletResponse;
import java.io.IOException;

/** Puts {@link Requests} in front of the History Server of Spark 4. */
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
