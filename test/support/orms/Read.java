import jakarta.persistence.Column;
import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.Arrays;
import java.util.UUID;
import org.hibernate.cfg.Configuration;

/** Prints what Hibernate reads from the table `tickets`. Its argument is the port. */
public class Read {
  @Entity(name = "tickets")
  public static class Ticket {
    @Id @Column(name = "_key") String id;
    UUID ref;
    String title;
    Long seats;
    BigDecimal price;
    boolean paid;
    Instant opened;
    Instant closed;
    String note;

    @Override
    public String toString() {
      return Arrays.asList(id, ref, title, seats, price, paid, opened, closed, note).toString();
    }
  }

  public static void main(String[] args) {
    // Hibernate looks up the entity by its name, and Java has compiled this file into a loader of its own.
    Thread.currentThread().setContextClassLoader(Read.class.getClassLoader());
    var configuration = new Configuration()
        .addAnnotatedClass(Ticket.class)
        .setProperty("hibernate.connection.url", "jdbc:postgresql://127.0.0.1:" + args[0] + "/postgres?user=postgres")
        .setProperty("hibernate.hbm2ddl.auto", "validate");
    try (var factory = configuration.buildSessionFactory()) {
      // After five runs, the driver prepares a statement and asks for binary values.
      for (int i = 0; i < 7; i++) {
        factory.inTransaction(session -> System.out.println(session.find(Ticket.class, "a")));
      }
      factory.inTransaction(session -> {
        System.out.println(session.createQuery("from tickets order by id", Ticket.class).list());
        System.out.println(session.createQuery("from tickets where ref = ?1", Ticket.class)
            .setParameter(1, UUID.fromString("00000000-0000-4000-8000-00000000000a"))
            .list());
        System.out.println(session.createQuery("from tickets where opened >= ?1 and closed is null", Ticket.class)
            .setParameter(1, Instant.parse("2026-03-02T00:00:00Z"))
            .setMaxResults(20)
            .list());
        System.out.println("count " + session.createQuery("select count(*) from tickets", Long.class).uniqueResult());
      });
    }
  }
}
