import java.math.BigDecimal;
import java.sql.*;
import java.time.OffsetDateTime;
import java.util.StringJoiner;

/** Prints what the JDBC driver sees of the table `orders`. The argument is the URL of the database. */
public class JdbcClient {
  static final String COLUMNS = "id, customer, amount, placed, paid, due, ref, big, weight, details";

  public static void main(String[] args) throws Exception {
    try (Connection connection = DriverManager.getConnection(args[0])) {
      printMetadata(connection.getMetaData());
      // From the fifth run on, the driver names the statement and asks for binary values.
      String text = "select " + COLUMNS + " from orders where id = ? and amount > ? and placed > ?";
      try (PreparedStatement statement = connection.prepareStatement(text)) {
        for (int id = 1; id <= 8; id++) {
          statement.setInt(1, id);
          statement.setBigDecimal(2, new BigDecimal("0.5"));
          statement.setObject(3, OffsetDateTime.parse("2020-01-01T00:00:00Z"));
          print("row", statement.executeQuery());
        }
        ResultSetMetaData columns = statement.getMetaData();
        for (int i = 1; i <= columns.getColumnCount(); i++) {
          System.out.println("result " + columns.getColumnLabel(i) + " " + columns.getColumnTypeName(i) + " " + columns.getScale(i));
        }
      }
      connection.setReadOnly(true);
      connection.setTransactionIsolation(Connection.TRANSACTION_READ_UNCOMMITTED);
      System.out.println("isolation " + connection.getTransactionIsolation());
      connection.setAutoCommit(false);
      try (Statement statement = connection.createStatement()) {
        statement.setFetchSize(70);
        long sum = 0;
        for (ResultSet rows = statement.executeQuery("select id from orders"); rows.next(); ) sum += rows.getInt(1);
        System.out.println("fetched " + sum);
        Savepoint savepoint = connection.setSavepoint();
        try {
          statement.executeQuery("select nothing from orders");
        } catch (SQLException error) {
          System.out.println("error " + error.getSQLState());
        }
        connection.rollback(savepoint);
        statement.setMaxRows(2);
        print("first", statement.executeQuery("select id from orders order by id"));
      }
      connection.commit();
      System.out.println("valid " + connection.isValid(0) + " " + connection.getSchema());
    }
  }

  static void printMetadata(DatabaseMetaData metadata) throws SQLException {
    System.out.println("product " + metadata.getDatabaseProductName());
    print("schema", metadata.getSchemas(), "TABLE_SCHEM");
    print("table", metadata.getTables(null, "public", "%", new String[] {"TABLE"}), "TABLE_NAME", "TABLE_TYPE");
    print("column", metadata.getColumns(null, "public", "orders", "%"), "COLUMN_NAME", "TYPE_NAME", "COLUMN_SIZE", "DECIMAL_DIGITS");
    print("key", metadata.getPrimaryKeys(null, "public", "orders"), "COLUMN_NAME");
    print("foreign", metadata.getImportedKeys(null, "public", "orders"), "FKCOLUMN_NAME");
    print("index", metadata.getIndexInfo(null, "public", "orders", false, true), "COLUMN_NAME", "NON_UNIQUE");
    System.out.println("types " + metadata.getTypeInfo().next() + " " + metadata.getSQLKeywords().contains("vacuum"));
  }

  static void print(String label, ResultSet rows, String... names) throws SQLException {
    while (rows.next()) {
      StringJoiner line = new StringJoiner(" ").add(label);
      for (String name : names) line.add(rows.getString(name));
      if (names.length == 0) for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) line.add(String.valueOf(rows.getObject(i)));
      System.out.println(line);
    }
  }
}
