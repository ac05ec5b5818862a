import java.time.Duration;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.data.redis.connection.lettuce.LettuceConnectionFactory;
import org.springframework.session.Session;
import org.springframework.session.SessionRepository;
import org.springframework.session.data.redis.config.annotation.web.http.EnableRedisHttpSession;

/** Uses Spring Session as its documentation does, and prints what it returns. The argument is the port of the server. */
public class SpringSession {
  static int port;

  @Configuration(proxyBeanMethods = false)
  @EnableRedisHttpSession
  public static class Config {
    @Bean
    public LettuceConnectionFactory connectionFactory() {
      return new LettuceConnectionFactory("127.0.0.1", port);
    }
  }

  public static void main(String[] args) throws Exception {
    port = Integer.parseInt(args[0]);
    Thread.currentThread().setContextClassLoader(SpringSession.class.getClassLoader());
    try (var context = new AnnotationConfigApplicationContext(Config.class)) {
      SessionRepository<?> sessions = context.getBean(SessionRepository.class);
      use(sessions);
    }
  }

  static <S extends Session> void use(SessionRepository<S> sessions) throws Exception {
    S created = sessions.createSession();
    created.setAttribute("user", "ana");
    created.setAttribute("cart", 3);
    sessions.save(created);

    S found = sessions.findById(created.getId());
    found.removeAttribute("cart");
    String newId = found.changeSessionId();
    sessions.save(found);
    S moved = sessions.findById(newId);
    boolean hasOldId = sessions.findById(created.getId()) != null;
    sessions.deleteById(newId);
    boolean isDeleted = sessions.findById(newId) == null;

    S brief = sessions.createSession();
    brief.setMaxInactiveInterval(Duration.ofSeconds(1));
    sessions.save(brief);
    Thread.sleep(1_500);
    boolean hasExpired = sessions.findById(brief.getId()) == null;

    Object user = moved.getAttribute("user");
    Object cart = moved.getAttribute("cart");
    System.out.printf(
        "{\"user\":\"%s\",\"cart\":%s,\"hasOldId\":%s,\"isDeleted\":%s,\"hasExpired\":%s}%n",
        user, cart, hasOldId, isDeleted, hasExpired);
  }
}
