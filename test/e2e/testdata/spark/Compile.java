import org.codehaus.janino.SimpleCompiler;

/** Compiles each argument as Hearth's processes do, and has the JVM verify the classes. */
public class Compile {
  public static void main(String[] files) throws Exception {
    for (String file : files) {
      SimpleCompiler compiler = new SimpleCompiler(file);
      for (Object name : compiler.getBytecodes().keySet()) {
        compiler.getClassLoader().loadClass((String) name).getDeclaredMethods(); // links the class
      }
    }
  }
}
