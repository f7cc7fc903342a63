package io.hearthd.spark.connect;

import io.hearthd.spark.internal.Reflection;
import java.io.File;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Timer;
import java.util.TimerTask;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.commons.io.FileUtils;
import org.apache.spark.SparkContext;
import org.apache.spark.SparkEnv;
import org.apache.spark.SparkFiles;
import org.apache.spark.api.plugin.DriverPlugin;
import org.apache.spark.api.plugin.ExecutorPlugin;
import org.apache.spark.api.plugin.PluginContext;
import org.apache.spark.api.plugin.SparkPlugin;

/**
 * Stops the Python processes of closed Spark Connect sessions, and deletes their files, on the
 * server and on each executor. Spark starts Python daemons for each session and keeps them until
 * the JVM exits, while a notebook opens a session for each edit.
 */
public class Sessions implements SparkPlugin {
  public DriverPlugin driverPlugin() {
    return new OnServer();
  }

  public ExecutorPlugin executorPlugin() {
    return new OnExecutor();
  }

  static class OnServer extends Sweeper implements DriverPlugin {
    private static final Pattern ARCHIVE = Pattern.compile("project-([0-9a-f-]{36})\\.zip");

    private SparkContext context;

    public Map init(SparkContext context, PluginContext unused) {
      this.context = context;
      start();
      return Collections.emptyMap();
    }

    public Object receive(Object message) throws Exception {
      Object[] args = (Object[]) message;
      return Boolean.valueOf(hasEnded((String) args[0], Boolean.TRUE.equals(args[1])));
    }

    boolean hasEnded(String session, boolean hasProject) throws Exception {
      if (hasProject) {
        return archivesOf(originOf(session)) == null;
      }
      Class service = Class.forName("org.apache.spark.sql.connect.service.SparkConnectService$");
      Object sessions = Reflection.call(service.getField("MODULE$").get(null), "sessionManager");
      for (Object closed : Reflection.listOf(Reflection.call(sessions, "listClosedSessions"))) {
        if (session.equals(Reflection.call(closed, "serverSessionId"))) {
          return true;
        }
      }
      return false;
    }

    /** Returns a text with the URLs of a session's archives, or null. */
    private String archivesOf(String session) {
      for (Object entry : Reflection.listOf(Reflection.call(context, "addedArchives"))) {
        if (session.equals(((scala.Tuple2) entry)._1())) {
          return String.valueOf(((scala.Tuple2) entry)._2());
        }
      }
      return null;
    }

    /**
     * Returns the session that has sent a session's project. Spark clones a session for a stream or
     * for cached data, and forgets the clone only after a garbage collection.
     */
    private String originOf(String session) {
      Matcher name = ARCHIVE.matcher(String.valueOf(archivesOf(session)));
      return name.find() ? name.group(1) : session;
    }

    public void shutdown() {
      cancel();
    }
  }

  static class OnExecutor extends Sweeper implements ExecutorPlugin {
    private PluginContext server;

    public void init(PluginContext server, Map unused) {
      this.server = server;
      start();
    }

    boolean hasEnded(String session, boolean hasProject) throws Exception {
      return Boolean.TRUE.equals(server.ask(new Object[] {session, Boolean.valueOf(hasProject)}));
    }

    public void shutdown() {
      cancel();
    }
  }

  /** Cleans up one JVM. Each session has a directory there, which is named after its UUID. */
  abstract static class Sweeper extends TimerTask {
    private static final long INTERVAL_MS = 3000L;

    /**
     * How long a daemon of an open session may have no workers. After 30 minutes without a task, an
     * executor deletes the session's directory, and the daemon could no longer open files in it.
     */
    private static final long IDLE_MS = 600000L;

    /** For how many ms each PythonWorkerFactory has had no workers. */
    private Map idleMs = new HashMap();

    private boolean warned;

    abstract boolean hasEnded(String session, boolean hasProject) throws Exception;

    void start() {
      new Timer("HearthSessions", true).schedule(this, INTERVAL_MS, INTERVAL_MS);
    }

    public void run() {
      try {
        sweep();
      } catch (Throwable e) { // an uncaught one would stop an executor
        if (!warned) {
          System.err.println("Cannot clean up after closed Spark Connect sessions: " + e);
        }
        warned = true;
      }
    }

    void sweep() throws Exception {
      File root = new File(SparkFiles.getRootDirectory());
      List ended = new ArrayList();
      for (File dir : root.listFiles()) {
        boolean isSession = dir.getName().matches("[0-9a-f-]{36}");
        if (isSession && hasEnded(dir.getName(), new File(dir, ".hearth-project").exists())) {
          ended.add(dir.getName());
        }
      }
      SparkEnv env = SparkEnv.get();
      synchronized (env) { // like SparkEnv.createPythonWorker
        stopDaemons(Reflection.get(env, SparkEnv.class, "pythonWorkers"), ended);
      }
      for (Object session : ended) {
        FileUtils.deleteQuietly(new File(root, (String) session));
        deleteDownloads((String) session);
      }
    }

    /** Spark starts another daemon if a session needs one again. */
    void stopDaemons(Object factories, List ended) throws Exception {
      Map stillIdle = new HashMap();
      for (Object entry : Reflection.listOf(factories)) {
        Object key = ((scala.Tuple2) entry)._1();
        Object factory = ((scala.Tuple2) entry)._2();
        Process daemon = (Process) Reflection.get(factory, factory.getClass(), "daemon");
        long ms = 0L;
        if (daemon != null && !daemon.children().findAny().isPresent()) {
          ms = ((Long) idleMs.getOrDefault(factory, Long.valueOf(0L))).longValue() + INTERVAL_MS;
        }
        stillIdle.put(factory, Long.valueOf(ms));
        if (ms >= IDLE_MS || ended.contains(sessionOf(key))) {
          Reflection.call(factory, "stop");
          ((scala.collection.mutable.HashMap) factories).remove(key);
        }
      }
      idleMs = stillIdle;
    }

    Object sessionOf(Object key) {
      for (Object variable : Reflection.listOf(Reflection.call(key, "envVars"))) {
        if ("SPARK_JOB_ARTIFACT_UUID".equals(((scala.Tuple2) variable)._1())) {
          return ((scala.Tuple2) variable)._2();
        }
      }
      return null;
    }

    /**
     * Spark downloads each archive to a new temporary directory. _session.py names the file. The
     * server also has a copy for each clone, which Spark deletes only after a garbage collection.
     */
    void deleteDownloads(String session) {
      for (File dir : new File(System.getProperty("java.io.tmpdir")).listFiles()) {
        if (new File(dir, "project-" + session + ".zip").delete()) {
          dir.delete();
        }
        if (dir.getName().startsWith("artifacts-")) {
          FileUtils.deleteQuietly(new File(dir, session + "/archives"));
        }
      }
    }
  }
}
