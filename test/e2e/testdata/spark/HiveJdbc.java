import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.DriverManager;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;

/** Uses Hive's JDBC driver as a BI tool does. The arguments are a URL, a token and a slow query. */
// Janino, which runs this file, mishandles try-with-resources.
public class HiveJdbc {
  public static void main(String[] args) throws Exception {
    Class.forName("org.apache.hive.jdbc.HiveDriver");
    Connection connection = DriverManager.getConnection(args[0], "anybody", args[1]);
    DatabaseMetaData metadata = connection.getMetaData();
    System.out.println("product: " + metadata.getDatabaseProductName());
    print("schema", metadata.getSchemas(), 1);
    print("table", metadata.getTables(null, "shop", "%", null), 3);
    print("column", metadata.getColumns(null, "shop", "orders", "%"), 4);
    print("type", metadata.getTypeInfo(), 1);
    print("function", metadata.getFunctions(null, null, "abs"), 3);
    print("key", metadata.getPrimaryKeys(null, "shop", "orders"), 4);
    print("key", metadata.getCrossReference(null, null, null, null, "shop", "orders"), 4);
    PreparedStatement sum =
        connection.prepareStatement(
            "SELECT sum(amount) FROM shop.orders WHERE customer = ? AND amount > ?");
    sum.setString(1, "ada");
    sum.setInt(2, 10);
    print("sum", sum.executeQuery(), 1);
    connection.prepareStatement("CREATE TEMPORARY VIEW kept AS SELECT 'session'").execute();
    print("slow", connection.prepareStatement(args[2]).executeQuery(), 1);
    print("kept", connection.prepareStatement("SELECT * FROM kept").executeQuery(), 1);
    connection.close();
  }

  private static void print(String label, ResultSet rows, int column) throws SQLException {
    while (rows.next()) {
      System.out.println(label + ": " + rows.getString(column));
    }
    rows.close();
  }
}
