package io.hearthd.spark.files;

import io.hearthd.spark.guard.GuardInstaller;
import java.lang.instrument.ClassFileTransformer;
import java.lang.instrument.Instrumentation;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.security.ProtectionDomain;
import java.util.HashSet;
import java.util.Set;
import org.apache.xbean.asm9.ClassReader;
import org.apache.xbean.asm9.ClassVisitor;
import org.apache.xbean.asm9.ClassWriter;
import org.apache.xbean.asm9.Label;
import org.apache.xbean.asm9.MethodVisitor;
import org.apache.xbean.asm9.Opcodes;
import org.apache.xbean.asm9.Type;

/**
 * Changes two classes in an executor (ADR 0046):
 *
 * <ul>
 *   <li>Each method m of Hadoop's RawLocalFileSystem that FileClient also has starts with "if
 *       (FileClient.isRemote(this, path)) return FileClient.m(this, ...)".
 *   <li>Spark's Utils.fetchFile and Utils.unpack tell Fetches when they begin and end.
 * </ul>
 */
public final class FileHooks implements ClassFileTransformer {
  private static final String LOCAL_FS = "org/apache/hadoop/fs/RawLocalFileSystem";
  private static final String UTILS = "org/apache/spark/util/Utils$";
  private static final String CLIENT = "io/hearthd/spark/files/FileClient";
  private static final String FETCHES = "io/hearthd/spark/files/Fetches";
  private static final String FS = "Lorg/apache/hadoop/fs/FileSystem;";
  private static final String PATH = "Lorg/apache/hadoop/fs/Path;";

  /** The names and descriptors of FileClient's methods. */
  private final Set<String> replacements = new HashSet<>();

  private int changedClasses;

  private FileHooks() {}

  public static void install(Instrumentation jvm) throws ClassNotFoundException {
    FileHooks hooks = new FileHooks();
    jvm.addTransformer(hooks);
    try {
      for (Method method : GuardInstaller.load(CLIENT).getDeclaredMethods()) {
        if (Modifier.isPublic(method.getModifiers())) {
          hooks.replacements.add(method.getName() + Type.getMethodDescriptor(method));
        }
      }
      GuardInstaller.load(LOCAL_FS);
      GuardInstaller.load(UTILS);
    } finally {
      jvm.removeTransformer(hooks); // it would slow down the loading of shared classes
    }
    if (hooks.changedClasses != 2) {
      throw new IllegalStateException("cannot change RawLocalFileSystem and Utils");
    }
  }

  @Override
  public byte[] transform(
      ClassLoader loader, String name, Class<?> old, ProtectionDomain domain, byte[] code) {
    boolean isLocalFs = LOCAL_FS.equals(name) && !replacements.isEmpty();
    if (!isLocalFs && !UTILS.equals(name)) {
      return null;
    }
    ClassReader reader = new ClassReader(code);
    ClassWriter writer = new ClassWriter(reader, ClassWriter.COMPUTE_MAXS);
    reader.accept(new Finder(writer, isLocalFs, replacements), 0);
    byte[] changed = writer.toByteArray();
    changedClasses++; // last, because the JVM ignores an exception here and loads the original
    return changed;
  }

  private static final class Finder extends ClassVisitor {
    private final boolean isLocalFs;
    private final Set<String> replacements;

    Finder(ClassVisitor next, boolean isLocalFs, Set<String> replacements) {
      super(Opcodes.ASM9, next);
      this.isLocalFs = isLocalFs;
      this.replacements = replacements;
    }

    @Override
    public MethodVisitor visitMethod(
        int access, String name, String descriptor, String signature, String[] exceptions) {
      MethodVisitor next = super.visitMethod(access, name, descriptor, signature, exceptions);
      String withReceiver = "(" + FS + descriptor.substring(1);
      if (isLocalFs && replacements.contains(name + withReceiver)) {
        return new Forward(next, name, withReceiver);
      }
      if (name.equals("fetchFile") || name.equals("unpack")) {
        return new RecordFetch(next);
      }
      return next;
    }
  }

  private static final class Forward extends MethodVisitor {
    private final String name;
    private final String descriptor;

    Forward(MethodVisitor next, String name, String descriptor) {
      super(Opcodes.ASM9, next);
      this.name = name;
      this.descriptor = descriptor;
    }

    @Override
    public void visitCode() {
      super.visitCode();
      Type[] args = Type.getArgumentTypes(descriptor);
      String test = "isRemote";
      if (name.equals("listStatus")) {
        test = "isListedRemotely";
      } else if (name.equals("createOutputStreamWithMode")) {
        test = "isCreatedRemotely";
      }
      visitInsn(Opcodes.ICONST_0);
      for (int i = 1; i < args.length && args[i].getDescriptor().equals(PATH); i++) {
        visitVarInsn(Opcodes.ALOAD, 0);
        visitVarInsn(Opcodes.ALOAD, i);
        visitMethodInsn(Opcodes.INVOKESTATIC, CLIENT, test, "(" + FS + PATH + ")Z", false);
        visitInsn(Opcodes.IOR);
      }
      Label original = new Label();
      visitJumpInsn(Opcodes.IFEQ, original);
      int slot = 0;
      for (Type arg : args) {
        visitVarInsn(arg.getOpcode(Opcodes.ILOAD), slot);
        slot += arg.getSize();
      }
      visitMethodInsn(Opcodes.INVOKESTATIC, CLIENT, name, descriptor, false);
      visitInsn(Type.getReturnType(descriptor).getOpcode(Opcodes.IRETURN));
      visitLabel(original);
      visitFrame(Opcodes.F_SAME, 0, null, 0, null);
      visitInsn(Opcodes.NOP); // the original code may start with a frame of its own
    }
  }

  private static final class RecordFetch extends MethodVisitor {
    RecordFetch(MethodVisitor next) {
      super(Opcodes.ASM9, next);
    }

    @Override
    public void visitCode() {
      super.visitCode();
      visitMethodInsn(Opcodes.INVOKESTATIC, FETCHES, "begin", "()V", false);
    }

    @Override
    public void visitInsn(int opcode) {
      if (opcode == Opcodes.RETURN || opcode == Opcodes.ARETURN) {
        visitMethodInsn(Opcodes.INVOKESTATIC, FETCHES, "end", "()V", false);
      }
      super.visitInsn(opcode);
    }
  }
}
