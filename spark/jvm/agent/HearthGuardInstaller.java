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
 * Adds "HearthGuard.attach(channel, rpcHandler);" to the start of
 * TransportRequestHandler.channelActive, with the ASM library that ships with Spark. This is the
 * only change to Spark's code.
 */
class HearthGuardInstaller implements ClassFileTransformer {
  static final String TARGET = "org/apache/spark/network/server/TransportRequestHandler";
  static final String CHANNEL = "Lio/netty/channel/Channel;";
  static final String RPC_HANDLER = "Lorg/apache/spark/network/server/RpcHandler;";

  boolean installed;

  /** Throws unless this release has everything that the guard relies on. */
  static void install(Instrumentation jvm) throws Exception {
    HearthGuardInstaller installer = new HearthGuardInstaller();
    jvm.addTransformer(installer);
    Class target = load(TARGET);
    jvm.removeTransformer(installer); // it would slow down the loading of shared classes
    if (!installer.installed) {
      throw new IllegalStateException("cannot change " + target.getName() + ".channelActive");
    }
    requireField(target, "channel", CHANNEL);
    requireField(target, "rpcHandler", RPC_HANDLER);
    requireField(
        load("org/apache/spark/network/server/TransportChannelHandler"),
        "transportContext",
        "Lorg/apache/spark/network/TransportContext;");
    load("org/apache/spark/network/crypto/AuthRpcHandler").asSubclass(AbstractAuthRpcHandler.class);
    AbstractAuthRpcHandler.class.getMethod("isAuthenticated", new Class[0]);
  }

  /** Does not initialize the class, which would start Spark's logging too early. */
  private static Class load(String name) throws ClassNotFoundException {
    return Class.forName(name.replace('/', '.'), false, ClassLoader.getSystemClassLoader());
  }

  private static void requireField(Class owner, String name, String descriptor)
      throws NoSuchFieldException {
    String type = owner.getDeclaredField(name).getType().getName();
    if (!descriptor.equals("L" + type.replace('.', '/') + ";")) {
      throw new NoSuchFieldException(name + " is a " + type);
    }
  }

  public byte[] transform(
      ClassLoader loader, String name, Class old, ProtectionDomain domain, byte[] code) {
    if (!TARGET.equals(name)) {
      return null;
    }
    ClassReader reader = new ClassReader(code);
    ClassWriter writer = new ClassWriter(reader, ClassWriter.COMPUTE_MAXS);
    Finder finder = new Finder(writer);
    reader.accept(finder, 0);
    byte[] changed = writer.toByteArray();
    // Last, because the JVM ignores an exception here and loads the original.
    installed = finder.found;
    return changed;
  }

  static class Finder extends ClassVisitor {
    boolean found;

    Finder(ClassVisitor next) {
      super(Opcodes.ASM9, next);
    }

    public MethodVisitor visitMethod(
        int access, String name, String descriptor, String signature, String[] exceptions) {
      MethodVisitor method = super.visitMethod(access, name, descriptor, signature, exceptions);
      if (!name.equals("channelActive") || !descriptor.equals("()V")) {
        return method;
      }
      found = true;
      return new Prologue(method);
    }
  }

  static class Prologue extends MethodVisitor {
    Prologue(MethodVisitor next) {
      super(Opcodes.ASM9, next);
    }

    public void visitCode() {
      super.visitCode();
      visitVarInsn(Opcodes.ALOAD, 0);
      visitFieldInsn(Opcodes.GETFIELD, TARGET, "channel", CHANNEL);
      visitVarInsn(Opcodes.ALOAD, 0);
      visitFieldInsn(Opcodes.GETFIELD, TARGET, "rpcHandler", RPC_HANDLER);
      visitMethodInsn(
          Opcodes.INVOKESTATIC, "HearthGuard", "attach", "(" + CHANNEL + RPC_HANDLER + ")V", false);
    }
  }
}
