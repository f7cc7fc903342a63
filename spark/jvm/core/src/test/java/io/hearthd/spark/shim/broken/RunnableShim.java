package io.hearthd.spark.shim.broken;

/** A shim for a build of Spark with other signatures. */
public final class RunnableShim implements Runnable {
  public RunnableShim() {
    throw new NoSuchMethodError("rddInfos");
  }

  @Override
  public void run() {}
}
