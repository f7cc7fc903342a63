/** Prints what the allocation plugin thinks of the Spark release on the class path. */
public class Release {
  public static void main(String[] args) {
    System.out.println("problem: " + io.hearthd.spark.Release.problem());
  }
}
