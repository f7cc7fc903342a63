package io.hearthd.spark.shuffle;

import io.netty.channel.DefaultFileRegion;
import io.netty.handler.stream.ChunkedStream;
import java.io.EOFException;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.lang.reflect.Field;
import java.nio.ByteBuffer;
import java.nio.channels.Channels;
import java.nio.channels.FileChannel;
import java.nio.file.*;
import java.nio.file.attribute.*;
import java.security.SecureRandom;
import java.util.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.spark.SecurityManager;
import org.apache.spark.SparkConf;
import org.apache.spark.deploy.ExternalShuffleService;
import org.apache.spark.network.TransportContext;
import org.apache.spark.network.buffer.ManagedBuffer;
import org.apache.spark.network.client.RpcResponseCallback;
import org.apache.spark.network.client.TransportClient;
import org.apache.spark.network.crypto.AuthServerBootstrap;
import org.apache.spark.network.sasl.SecretKeyHolder;
import org.apache.spark.network.server.OneForOneStreamManager;
import org.apache.spark.network.shuffle.ExecutorDiskUtils;
import org.apache.spark.network.shuffle.ExternalBlockHandler;
import org.apache.spark.network.shuffle.ExternalShuffleBlockResolver;
import org.apache.spark.network.shuffle.checksum.Cause;
import org.apache.spark.network.shuffle.protocol.*;
import org.apache.spark.network.util.LimitedInputStream;
import org.apache.spark.network.util.TransportConf;
import org.apache.spark.util.Utils;

/**
 * Runs Spark's external shuffle service for users who do not trust each other. Spark's own main
 * method listens on all addresses, has one secret, opens the paths that clients name, and never
 * forgets an application. Here, the worker's grant (launch.GrantFile in Go) gives each application
 * a secret and directories, and no path below those directories may contain a symbolic link.
 */
public class ShuffleService {
  static final long SWEEP_INTERVAL_MS = 10000;
  static final LinkOption[] NOFOLLOW = {LinkOption.NOFOLLOW_LINKS};
  static String workDir;

  /**
   * The arguments are the bind address, the port, the worker's work directory and whether to
   * authenticate.
   */
  public static void main(String[] args) {
    try {
      workDir = args[2];
      serve(args[0], Integer.parseInt(args[1]), Boolean.parseBoolean(args[3]));
    } catch (Throwable t) {
      t.printStackTrace();
      System.exit(1);
    }
  }

  static void serve(String bind, int port, boolean authenticate) throws Exception {
    SparkConf conf = new SparkConf();
    Utils.loadDefaultSparkProperties(conf, null);
    conf.set("spark.shuffle.service.enabled", "true");
    conf.set("spark.local.dir", new File("").getAbsolutePath()); // for the recovery database
    conf.set("spark.network.auth.requireAuthForStreamRequests", "true");
    // SASL still works.
    conf.setIfMissing("spark.network.crypto.enabled", String.valueOf(authenticate));
    SecurityManager security =
        new SecurityManager(
            conf,
            SecurityManager.$lessinit$greater$default$2(),
            SecurityManager.$lessinit$greater$default$3());

    // Spark's service only interprets the configuration, which differs between releases.
    ExternalShuffleService stock = new ExternalShuffleService(conf, security);
    TransportConf transport =
        (TransportConf) get(ExternalShuffleService.class, "transportConf", stock);
    File database =
        (File)
            get(
                ExternalShuffleBlockResolver.class,
                "registeredExecutorFile",
                stock.getBlockHandler().getBlockResolver());
    stock.getBlockHandler().close();

    Resolver resolver = new Resolver(transport, database);
    List bootstraps = new ArrayList();
    if (authenticate || security.isAuthenticationEnabled()) {
      bootstraps.add(new AuthServerBootstrap(transport, new Secrets()));
    }
    new TransportContext(transport, new Handler(resolver), true)
        .createServer(bind, port, bootstraps);
    System.err.println("Shuffle service listening on " + bind + ":" + port);

    while (true) {
      resolver.forgetEndedApps();
      Thread.sleep(SWEEP_INTERVAL_MS);
    }
  }

  static Field field(Class type, String name) throws ReflectiveOperationException {
    Field field = type.getDeclaredField(name);
    field.setAccessible(true);
    return field;
  }

  static Object get(Class type, String name, Object owner) throws ReflectiveOperationException {
    return field(type, name).get(owner);
  }

  static File grantFile(String app) {
    if (!app.matches("app-[0-9-]+")) {
      throw new SecurityException("not an application ID");
    }
    return new File(workDir + "/" + app + "/.hearth-shuffle");
  }

  /** Returns an application's secret, followed by its directories. */
  static String[] grant(String app) {
    try {
      return new String(Files.readAllBytes(grantFile(app).toPath()), "UTF-8").split("\0");
    } catch (IOException e) {
      throw new SecurityException(app + " has no executor files on this worker", e);
    }
  }

  /** Spark limits a connection to the application that it has authenticated as. */
  static class Secrets implements SecretKeyHolder {
    public String getSaslUser(String app) {
      return "sparkSaslUser";
    }

    public String getSecretKey(String app) {
      String secret = ShuffleService.grant(app)[0];
      if (secret.isEmpty()) {
        throw new SecurityException(
            app + " has no secret; start the worker with --spark-secret-file");
      }
      return secret;
    }
  }

  /**
   * Makes stream IDs random. Spark counts them up, and not every release checks who reads a stream.
   */
  static class Handler extends ExternalBlockHandler {
    final SecureRandom random = new SecureRandom();
    final AtomicLong nextStream;

    Handler(Resolver resolver) throws Exception {
      super(new OneForOneStreamManager(), resolver);
      nextStream =
          (AtomicLong)
              ShuffleService.get(OneForOneStreamManager.class, "nextStreamId", getStreamManager());
    }

    protected void handleMessage(
        BlockTransferMessage message, TransportClient client, RpcResponseCallback callback) {
      if (message instanceof OpenBlocks || message instanceof AbstractFetchShuffleBlocks) {
        openStream(message, client, callback);
      } else {
        super.handleMessage(message, client, callback);
      }
    }

    synchronized void openStream(
        BlockTransferMessage message, TransportClient client, RpcResponseCallback callback) {
      nextStream.set(random.nextLong() >>> 1);
      super.handleMessage(message, client, callback);
    }
  }

  /** Replaces every method of Spark's resolver that touches a file for a client. */
  static class Resolver extends ExternalShuffleBlockResolver {
    final Map registered;

    Resolver(TransportConf conf, File database) throws Exception {
      super(conf, database);
      registered = (Map) ShuffleService.get(ExternalShuffleBlockResolver.class, "executors", this);
    }

    void forgetEndedApps() {
      for (Object key : registered.keySet()) {
        String app = ((ExternalShuffleBlockResolver.AppExecId) key).appId;
        if (!ShuffleService.grantFile(app).exists()) {
          applicationRemoved(app, false); // the worker deletes the files
        }
      }
    }

    public void registerExecutor(String app, String executor, ExecutorShuffleInfo info) {
      ShuffleService.grant(app); // even if it names no directory
      for (String dir : info.localDirs) {
        new GrantedFile(app, dir);
      }
      super.registerExecutor(app, executor, info);
    }

    GrantedFile locate(String app, String executor, String name) {
      ExecutorShuffleInfo info =
          (ExecutorShuffleInfo)
              registered.get(new ExternalShuffleBlockResolver.AppExecId(app, executor));
      if (info == null) {
        throw new IllegalStateException(
            "executor " + executor + " of " + app + " is not registered");
      }
      return new GrantedFile(
          app, ExecutorDiskUtils.getFilePath(info.localDirs, info.subDirsPerLocalDir, name));
    }

    public ManagedBuffer getBlockData(
        String app, String executor, int shuffle, long map, int reduce) {
      return getContinuousBlocksData(app, executor, shuffle, map, reduce, reduce + 1);
    }

    public ManagedBuffer getContinuousBlocksData(
        String app, String executor, int shuffle, long map, int from, int to) {
      String name = "shuffle_" + shuffle + "_" + map + "_0";
      try {
        long[] range = locate(app, executor, name + ".index").readOffsets(from, to);
        return new Block(locate(app, executor, name + ".data"), range[0], range[1] - range[0]);
      } catch (IOException e) {
        throw new IllegalStateException("cannot read the index of " + name, e);
      }
    }

    public ManagedBuffer getRddBlockData(String app, String executor, int rdd, int split) {
      GrantedFile file = locate(app, executor, "rdd_" + rdd + "_" + split);
      try {
        return new Block(file, 0, file.size());
      } catch (NoSuchFileException e) {
        return null; // as Spark does
      } catch (IOException e) {
        throw new IllegalStateException("cannot read " + file.path, e);
      }
    }

    public int removeBlocks(String app, String executor, String[] names) {
      int removed = 0;
      for (String name : names) {
        try {
          locate(app, executor, name).delete();
          removed++;
        } catch (IOException e) {
          System.err.println("Cannot remove a block of " + app + ": " + e.getClass().getName());
        }
      }
      return removed;
    }

    /**
     * Spark's diagnosis opens files by name. It only adds a hint to the message of a failed fetch.
     */
    public Cause diagnoseShuffleBlockCorruption(
        String app,
        String executor,
        int shuffle,
        long map,
        int reduce,
        long checksum,
        String algorithm) {
      return Cause.UNKNOWN_ISSUE;
    }
  }

  /**
   * A file below one of an application's directories. The application can replace any part of the
   * path at any time, so each part is opened relative to the previous one, without following links.
   */
  static class GrantedFile {
    final Path path;
    Path root;

    GrantedFile(String app, String name) {
      path = new File(name).toPath().normalize();
      String[] grant = ShuffleService.grant(app);
      for (int i = 1; i < grant.length && root == null; i++) {
        File dir = new File(grant[i]);
        if (name.contains("/" + dir.getParentFile().getName() + "/")) { // another disk may hang
          root = rootIfBelow(dir);
        }
      }
      if (root == null) {
        throw new SecurityException("the path is outside the directories of " + app);
      }
    }

    /** Executors resolve the links in dir's parent, which are the operator's. */
    Path rootIfBelow(File dir) {
      try {
        Path real = new File(dir.getParentFile().getCanonicalFile(), dir.getName()).toPath();
        return path.startsWith(real) && !path.equals(real) ? real : null;
      } catch (IOException e) {
        throw new IllegalStateException("cannot resolve " + dir, e);
      }
    }

    /** Checks before an open, which would block on a named pipe. */
    void require(boolean ordinary) throws IOException {
      if (!ordinary) {
        throw new IOException("the path of a block contains a link or a special file");
      }
    }

    static BasicFileAttributes stat(SecureDirectoryStream dir, Path name) throws IOException {
      Object view =
          dir.getFileAttributeView(name, BasicFileAttributeView.class, ShuffleService.NOFOLLOW);
      return ((BasicFileAttributeView) view).readAttributes();
    }

    SecureDirectoryStream openParent() throws IOException {
      BasicFileAttributes named =
          Files.readAttributes(root, BasicFileAttributes.class, ShuffleService.NOFOLLOW);
      require(named.isDirectory());
      SecureDirectoryStream dir = (SecureDirectoryStream) Files.newDirectoryStream(root);
      try {
        require(named.fileKey().equals(stat(dir, new File(".").toPath()).fileKey()));
        for (int i = root.getNameCount(); i < path.getNameCount() - 1; i++) {
          require(stat(dir, path.getName(i)).isDirectory());
          SecureDirectoryStream parent = dir;
          dir = parent.newDirectoryStream(path.getName(i), ShuffleService.NOFOLLOW);
          parent.close();
        }
      } catch (IOException e) {
        dir.close();
        throw e;
      }
      return dir;
    }

    FileChannel open() throws IOException {
      Set options = new HashSet(Arrays.asList(ShuffleService.NOFOLLOW));
      SecureDirectoryStream dir = openParent();
      try {
        require(stat(dir, path.getFileName()).isRegularFile());
        return (FileChannel) dir.newByteChannel(path.getFileName(), options, new FileAttribute[0]);
      } finally {
        dir.close();
      }
    }

    void delete() throws IOException {
      SecureDirectoryStream dir = openParent();
      try {
        dir.deleteFile(path.getFileName());
      } finally {
        dir.close();
      }
    }

    long size() throws IOException {
      FileChannel file = open();
      try {
        return file.size();
      } finally {
        file.close();
      }
    }

    /** Returns two entries of a shuffle index, which is an array of 8-byte offsets. */
    long[] readOffsets(int from, int to) throws IOException {
      ByteBuffer start = ByteBuffer.allocate(8);
      ByteBuffer end = ByteBuffer.allocate(8);
      FileChannel file = open();
      try {
        if (file.read(start, 8L * from) < 8 || file.read(end, 8L * to) < 8) {
          throw new EOFException();
        }
      } finally {
        file.close();
      }
      return new long[] {start.getLong(0), end.getLong(0)};
    }
  }

  /** A range of a GrantedFile. Spark's own buffer would open the file again by name. */
  static class Block extends ManagedBuffer {
    final GrantedFile file;
    final long offset;
    final long length;

    Block(GrantedFile file, long offset, long length) {
      this.file = file;
      this.offset = offset;
      this.length = length;
      if (offset < 0 || length < 0) {
        throw new IllegalStateException("corrupt shuffle index");
      }
    }

    public long size() {
      return length;
    }

    public ManagedBuffer retain() {
      return this;
    }

    public ManagedBuffer release() {
      return this;
    }

    public ByteBuffer nioByteBuffer() {
      throw new UnsupportedOperationException("a server only sends blocks");
    }

    public Object convertToNetty() {
      return new Region(this);
    }

    public Object convertToNettyForSsl() throws IOException {
      return new ChunkedStream(createInputStream(), 64 << 10);
    }

    public InputStream createInputStream() throws IOException {
      return new LimitedInputStream(Channels.newInputStream(file.open().position(offset)), length);
    }
  }

  /** Sends a block with sendfile, and holds no file descriptor while it waits for its turn. */
  static class Region extends DefaultFileRegion {
    final GrantedFile source;

    Region(Block block) {
      super(new File("/dev/null"), block.offset, block.length);
      source = block.file;
    }

    public void open() throws IOException {
      try {
        if (!isOpen() && refCnt() > 0) {
          ShuffleService.field(DefaultFileRegion.class, "file").set(this, source.open());
        }
      } catch (ReflectiveOperationException e) {
        throw new IOException("unsupported release of Netty", e);
      }
    }
  }
}
