package io.hearthd.spark.shim.links;

/** A shim that links to every build. */
public final class RunnableShim implements Runnable {
  @Override
  public void run() {}
}
