package io.hearthd.spark.guard;

import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import org.apache.spark.network.server.AbstractAuthRpcHandler;
import org.apache.xbean.asm9.ClassReader;
import org.apache.xbean.asm9.ClassVisitor;
import org.apache.xbean.asm9.ClassWriter;
import org.apache.xbean.asm9.MethodVisitor;
import org.apache.xbean.asm9.Opcodes;

/**
 * Makes the guard's two changes to Spark's code, with the ASM library that ships with Spark:
 *
 * <ul>
 *   <li>TransportRequestHandler.channelActive starts with ConnectionGuard.attach(channel,
 *       rpcHandler).
 *   <li>TransportContext.createServer starts with StreamingShuffle.checkServer(this).
 * </ul>
 */
public final class GuardInstaller implements ClassFileTransformer {
  private static final String HANDLER = "org/apache/spark/network/server/TransportRequestHandler";
  private static final String CONTEXT = "org/apache/spark/network/TransportContext";
  private static final String CHANNEL = "Lio/netty/channel/Channel;";
  private static final String RPC_HANDLER = "Lorg/apache/spark/network/server/RpcHandler;";

  /** The class and the name of the methods to change. */
  private final String target;

  private final String method;

  private boolean installed;

  private GuardInstaller(String target, String method) {
    this.target = target;
    this.method = method;
  }

  /** Throws unless this release has everything that the guard relies on. */
  public static void install(Instrumentation jvm) throws ReflectiveOperationException {
    Class<?> handler = new GuardInstaller(HANDLER, "channelActive").loadChanged(jvm);
    new GuardInstaller(CONTEXT, "createServer").loadChanged(jvm);
    requireField(handler, "channel", CHANNEL);
    requireField(handler, "rpcHandler", RPC_HANDLER);
    requireField(
        load("org/apache/spark/network/server/TransportChannelHandler"),
        "transportContext",
        "L" + CONTEXT + ";");
    load("org/apache/spark/network/crypto/AuthRpcHandler").asSubclass(AbstractAuthRpcHandler.class);
    AbstractAuthRpcHandler.class.getMethod("isAuthenticated");
  }

  private Class<?> loadChanged(Instrumentation jvm) throws ClassNotFoundException {
    jvm.addTransformer(this);
    Class<?> changed = load(target);
    jvm.removeTransformer(this); // it would slow down the loading of shared classes
    if (!installed) {
      throw new IllegalStateException("cannot change " + changed.getName() + "." + method);
    }
    return changed;
  }

  /** Does not initialize the class, which would start Spark's logging too early. */
  public static Class<?> load(String name) throws ClassNotFoundException {
    return Class.forName(name.replace('/', '.'), false, ClassLoader.getSystemClassLoader());
  }

  private static void requireField(Class<?> owner, String name, String descriptor)
      throws NoSuchFieldException {
    String type = owner.getDeclaredField(name).getType().getName();
    if (!descriptor.equals("L" + type.replace('.', '/') + ";")) {
      throw new NoSuchFieldException(name + " is a " + type);
    }
  }

  @Override
  public byte[] transform(
      ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] code) {
    if (!target.equals(name)) {
      return null;
    }
    ClassReader reader = new ClassReader(code);
    ClassWriter writer = new ClassWriter(reader, ClassWriter.COMPUTE_MAXS);
    Finder finder = new Finder(writer, target, method);
    reader.accept(finder, 0);
    byte[] changed = writer.toByteArray();
    // Last, because the JVM ignores an exception here and loads the original.
    installed = finder.found;
    return changed;
  }

  private static final class Finder extends ClassVisitor {
    private final String target;
    private final String method;
    boolean found;

    Finder(ClassVisitor next, String target, String method) {
      super(Opcodes.ASM9, next);
      this.target = target;
      this.method = method;
    }

    @Override
    public MethodVisitor visitMethod(
        int access, String name, String descriptor, String signature, String[] exceptions) {
      MethodVisitor next = super.visitMethod(access, name, descriptor, signature, exceptions);
      if (!name.equals(method) || (access & Opcodes.ACC_STATIC) != 0) {
        return next;
      }
      found = true;
      if (target.equals(HANDLER)) {
        return new AttachGuard(next);
      }
      return new CheckServer(next);
    }
  }

  private static final class AttachGuard extends MethodVisitor {
    AttachGuard(MethodVisitor next) {
      super(Opcodes.ASM9, next);
    }

    @Override
    public void visitCode() {
      super.visitCode();
      visitVarInsn(Opcodes.ALOAD, 0);
      visitFieldInsn(Opcodes.GETFIELD, HANDLER, "channel", CHANNEL);
      visitVarInsn(Opcodes.ALOAD, 0);
      visitFieldInsn(Opcodes.GETFIELD, HANDLER, "rpcHandler", RPC_HANDLER);
      visitMethodInsn(
          Opcodes.INVOKESTATIC,
          "io/hearthd/spark/guard/ConnectionGuard",
          "attach",
          "(" + CHANNEL + RPC_HANDLER + ")V",
          false);
    }
  }

  private static final class CheckServer extends MethodVisitor {
    CheckServer(MethodVisitor next) {
      super(Opcodes.ASM9, next);
    }

    @Override
    public void visitCode() {
      super.visitCode();
      visitVarInsn(Opcodes.ALOAD, 0);
      visitMethodInsn(
          Opcodes.INVOKESTATIC,
          "io/hearthd/spark/guard/StreamingShuffle",
          "checkServer",
          "(L" + CONTEXT + ";)V",
          false);
    }
  }
}
