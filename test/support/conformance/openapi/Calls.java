// Makes the usual calls with the client of the library okhttp-gson, which also checks each response against the document.

import java.util.List;
import java.util.Map;
import org.openapitools.client.ApiClient;
import org.openapitools.client.ApiException;
import org.openapitools.client.api.DefaultApi;
import org.openapitools.client.model.*;

public class Calls {
  public static void main(String[] args) throws Exception {
    var api = new DefaultApi(new ApiClient().setBasePath(args[0]));
    var written = api.put("car").requestBody(Map.of("price", 9000)).ttlMs(1L << 33).execute();
    System.out.println("time " + (written.getTimestamp() > 1L << 32));
    api.patch("car").body(Map.of("price", 8000)).execute();
    System.out.println("get " + api.get("car").record(true).execute().getValue());
    Map<String, Object> dear = Map.of("price", Map.of("$gt", 500));
    System.out.println("query " + api.query(new Query().where(dear)).execute().getEntries().get(0).getValue());
    System.out.println("count " + api.query(new Query().where(dear).count(true)).execute().getCount());
    var group = new QueryGroup().addByItem("price");
    System.out.println("groups " + api.query(new Query().where(dear).group(group)).execute().getGroups());
    System.out.println("scan " + api.scan().prefix("car").execute().getEntries().size());
    System.out.println("history " + api.history("car").execute().getVersions().size());
    var batch = new Batch().addWritesItem(new BatchWritesInner().key("car").delete(true)).keys(List.of("car"));
    System.out.println("batch " + api.batch(batch).execute().getValues().get(0).getCode());
    System.out.println("status " + api.readiness().execute().getStatus() + " " + api.tables().execute().getTables().size());
    api.cluster().execute();
    api.nodeFacts().execute();
    api.slowQueries().execute();
    try {
      api.get("car").execute();
    } catch (ApiException error) {
      System.out.println("get " + error.getCode());
    }
    // OkHttp's threads would keep the program running.
    System.exit(0);
  }
}
