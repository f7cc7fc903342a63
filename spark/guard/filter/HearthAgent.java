/** Lets -javaagent append this jar to the class path. See guard.UseFilterJar. */
public class HearthAgent {
    public static void premain(String options) {}
}
