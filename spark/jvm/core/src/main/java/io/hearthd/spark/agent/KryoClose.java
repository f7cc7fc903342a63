package io.hearthd.spark.agent;

import io.hearthd.spark.guard.GuardInstaller;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.security.ProtectionDomain;
import org.apache.xbean.asm9.ClassReader;
import org.apache.xbean.asm9.ClassVisitor;
import org.apache.xbean.asm9.ClassWriter;
import org.apache.xbean.asm9.Label;
import org.apache.xbean.asm9.MethodVisitor;
import org.apache.xbean.asm9.Opcodes;

/**
 * Removes the clause "catch (IOException ignored)" from Kryo's Output.close, so that Spark gets the
 * same exception as with Java serialization.
 *
 * <p>A compressed stream writes its last bytes only when it is closed. With that clause, a task
 * that meets a full disk at that moment succeeds, and its shuffle file or cached block lacks rows.
 *
 * <p>Spark has no extension point for this. It creates Kryo's serializer itself for PySpark's rows,
 * and another codec would need its class name in spark.io.compression.codec, which Gluten and Auron
 * refuse and a job can override.
 */
final class KryoClose implements ClassFileTransformer {
  private static final String OUTPUT = "com/esotericsoftware/kryo/io/Output";

  private boolean changed;

  private KryoClose() {}

  static void install(Instrumentation jvm) throws ClassNotFoundException {
    KryoClose transformer = new KryoClose();
    jvm.addTransformer(transformer);
    try {
      GuardInstaller.load(OUTPUT);
    } finally {
      jvm.removeTransformer(transformer); // it would slow down the loading of shared classes
    }
    if (!transformer.changed) {
      throw new IllegalStateException("cannot change Kryo's Output.close");
    }
  }

  @Override
  public byte[] transform(
      ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] code) {
    if (!OUTPUT.equals(name)) {
      return null;
    }
    ClassReader reader = new ClassReader(code);
    ClassWriter writer = new ClassWriter(reader, 0);
    reader.accept(new Finder(writer), 0);
    byte[] result = writer.toByteArray();
    changed = true; // last, because the JVM ignores an exception here and loads the original
    return result;
  }

  private static final class Finder extends ClassVisitor {
    Finder(ClassVisitor next) {
      super(Opcodes.ASM9, next);
    }

    @Override
    public MethodVisitor visitMethod(
        int access, String name, String descriptor, String signature, String[] exceptions) {
      MethodVisitor next = super.visitMethod(access, name, descriptor, signature, exceptions);
      return name.equals("close") ? new DropCatch(next) : next;
    }
  }

  /** The handler's code stays, and becomes unreachable. */
  private static final class DropCatch extends MethodVisitor {
    DropCatch(MethodVisitor next) {
      super(Opcodes.ASM9, next);
    }

    @Override
    public void visitTryCatchBlock(Label start, Label end, Label handler, String type) {
      if (!"java/io/IOException".equals(type)) {
        super.visitTryCatchBlock(start, end, handler, type);
      }
    }
  }
}
