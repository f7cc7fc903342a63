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
import org.apache.spark.api.python.PythonWorkerFactory;
import org.apache.spark.sql.connect.service.SessionHolderInfo;
import org.apache.spark.sql.connect.service.SparkConnectService$;
import org.apache.spark.sql.connect.service.SparkConnectSessionManager;
import scala.Tuple2;
import scala.jdk.javaapi.CollectionConverters;

/**
 * Stops the Python processes of closed Spark Connect sessions, and deletes their files, on the
 * server and on each executor. Spark starts Python daemons for each session and keeps them until
 * the JVM exits, while a notebook opens a session for each edit.
 */
public final class Sessions implements SparkPlugin {
  /** Throws unless this build of Spark has the internals that this class uses. */
  static void checkInternals() throws NoSuchFieldException {
    Reflection.requireField(
        SparkEnv.class, "pythonWorkers", scala.collection.mutable.HashMap.class);
    Reflection.requireField(PythonWorkerFactory.class, "daemon", Process.class);
    Reflection.requireMethods(SparkContext.class, "addedArchives");
    Reflection.requireMethods(SparkConnectSessionManager.class, "listClosedSessions");
  }

  @Override
  public DriverPlugin driverPlugin() {
    return new OnServer();
  }

  @Override
  public ExecutorPlugin executorPlugin() {
    return new OnExecutor();
  }

  private static final class OnServer extends Sweeper implements DriverPlugin {
    private static final Pattern ARCHIVE = Pattern.compile("project-([0-9a-f-]{36})\\.zip");

    private SparkContext context;

    @Override
    public Map<String, String> init(SparkContext context, PluginContext unused) {
      this.context = context;
      start();
      return Collections.emptyMap();
    }

    @Override
    public Object receive(Object message) {
      Object[] args = (Object[]) message;
      return hasEnded((String) args[0], Boolean.TRUE.equals(args[1]));
    }

    @Override
    boolean hasEnded(String session, boolean hasProject) {
      if (hasProject) {
        return archivesOf(originOf(session)) == null;
      }
      SparkConnectSessionManager sessions = SparkConnectService$.MODULE$.sessionManager();
      for (SessionHolderInfo closed : CollectionConverters.asJava(sessions.listClosedSessions())) {
        if (session.equals(closed.serverSessionId())) {
          return true;
        }
      }
      return false;
    }

    /** Returns a text with the URLs of a session's archives, or null. */
    private String archivesOf(String session) {
      Object archives = CollectionConverters.asJava(context.addedArchives()).get(session);
      return archives == null ? null : archives.toString();
    }

    /**
     * Returns the session that has sent a session's project. Spark clones a session for a stream or
     * for cached data, and forgets the clone only after a garbage collection.
     */
    private String originOf(String session) {
      Matcher name = ARCHIVE.matcher(String.valueOf(archivesOf(session)));
      return name.find() ? name.group(1) : session;
    }

    @Override
    public void shutdown() {
      cancel();
    }
  }

  private static final class OnExecutor extends Sweeper implements ExecutorPlugin {
    private PluginContext server;

    @Override
    public void init(PluginContext server, Map<String, String> unused) {
      this.server = server;
      start();
    }

    @Override
    boolean hasEnded(String session, boolean hasProject) throws Exception {
      return Boolean.TRUE.equals(server.ask(new Object[] {session, hasProject}));
    }

    @Override
    public void shutdown() {
      cancel();
    }
  }

  /** Cleans up one JVM. Each session has a directory there, which is named after its UUID. */
  private abstract static class Sweeper extends TimerTask {
    private static final long INTERVAL_MS = 3000L;

    /**
     * How long a daemon of an open session may have no workers. After 30 minutes without a task, an
     * executor deletes the session's directory, and the daemon could no longer open files in it.
     */
    private static final long IDLE_MS = 600000L;

    /** For how many ms each PythonWorkerFactory has had no workers. */
    private Map<PythonWorkerFactory, Long> idleMs = new HashMap<>();

    private boolean warned;

    abstract boolean hasEnded(String session, boolean hasProject) throws Exception;

    void start() {
      new Timer("HearthSessions", true).schedule(this, INTERVAL_MS, INTERVAL_MS);
    }

    @Override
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

    private void sweep() throws Exception {
      File root = new File(SparkFiles.getRootDirectory());
      List<String> ended = new ArrayList<>();
      for (File dir : root.listFiles()) {
        boolean isSession = dir.getName().matches("[0-9a-f-]{36}");
        if (isSession && hasEnded(dir.getName(), new File(dir, ".hearth-project").exists())) {
          ended.add(dir.getName());
        }
      }
      SparkEnv env = SparkEnv.get();
      synchronized (env) { // like SparkEnv.createPythonWorker
        stopDaemons(factoriesOf(env), ended);
      }
      for (String session : ended) {
        FileUtils.deleteQuietly(new File(root, session));
        deleteDownloads(session);
      }
    }

    /** Spark starts another daemon if a session needs one again. */
    private void stopDaemons(Map<Object, PythonWorkerFactory> factories, List<String> ended) {
      Map<PythonWorkerFactory, Long> stillIdle = new HashMap<>();
      for (Object key : new ArrayList<>(factories.keySet())) {
        PythonWorkerFactory factory = factories.get(key);
        Process daemon = (Process) Reflection.get(factory, PythonWorkerFactory.class, "daemon");
        long ms = 0L;
        if (daemon != null && daemon.children().findAny().isEmpty()) {
          ms = idleMs.getOrDefault(factory, 0L) + INTERVAL_MS;
        }
        stillIdle.put(factory, ms);
        if (ms >= IDLE_MS || ended.contains(sessionOf(key))) {
          factory.stop();
          factories.remove(key);
        }
      }
      idleMs = stillIdle;
    }

    /** Returns a view of Spark's own map. */
    @SuppressWarnings("unchecked")
    private static Map<Object, PythonWorkerFactory> factoriesOf(SparkEnv env) {
      return CollectionConverters.asJava(
          (scala.collection.mutable.Map<Object, PythonWorkerFactory>)
              Reflection.get(env, SparkEnv.class, "pythonWorkers"));
    }

    /** The class of a key is private. */
    private static Object sessionOf(Object key) {
      for (Object entry : Reflection.listOf(Reflection.call(key, "envVars"))) {
        Tuple2<?, ?> variable = (Tuple2<?, ?>) entry;
        if ("SPARK_JOB_ARTIFACT_UUID".equals(variable._1())) {
          return variable._2();
        }
      }
      return null;
    }

    /**
     * Spark downloads each archive to a new temporary directory. _session.py names the file. The
     * server also has a copy for each clone, which Spark deletes only after a garbage collection.
     */
    private static void deleteDownloads(String session) {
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
