import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse.BodyHandlers;

/** Sends a request to a URL with each method of the further arguments, and prints the statuses. */
public class Keys {
  public static void main(String[] args) throws Exception {
    var client = HttpClient.newHttpClient();
    for (int i = 1; i < args.length; i++) {
      var body = args[i].startsWith("P") ? BodyPublishers.ofString("value") : BodyPublishers.noBody();
      var request = HttpRequest.newBuilder(URI.create(args[0])).method(args[i], body).build();
      System.out.println(client.send(request, BodyHandlers.ofString()).statusCode());
    }
  }
}
