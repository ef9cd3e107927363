// Drives jetcd. side-by-side/driver.mjs describes the protocol.
import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.options.WatchOption;
import io.etcd.jetcd.support.Observers;
import java.util.Arrays;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

public class Driver {
  private static final long TTL_SECONDS = 10;
  private static final Map<String, Client> clients = new ConcurrentHashMap<>();

  public static void main(String[] args) {
    for (var input = new Scanner(System.in); input.hasNextLine(); ) {
      var words = input.nextLine().split(" ");
      perform(words[1], words[2], Arrays.copyOfRange(words, 3, words.length))
          .whenComplete((result, error) -> print(words[0], error == null ? "ok" : "error " + error));
    }
    System.exit(0);
  }

  private static CompletableFuture<?> perform(String command, String key, String[] endpoints) {
    return switch (command) {
      case "open" -> CompletableFuture.runAsync(() -> open(key, endpoints));
      case "write" -> clients.get(key).getKVClient().put(bytes(key), bytes("value"));
      default -> clients.get(key).getKVClient().get(bytes(key));
    };
  }

  private static void open(String key, String[] endpoints) {
    var resolver = new GrowingResolver(key, endpoints);
    var client = Client.builder().target(key + ":///").build();
    var renewed = new CompletableFuture<Object>();
    var watching = new CompletableFuture<Object>();
    long lease = client.getLeaseClient().grant(TTL_SECONDS).join().getID();
    print(key, "lease " + lease);
    client.getLeaseClient().keepAlive(lease, Observers.<LeaseKeepAliveResponse>builder()
        .onNext(renewed::complete)
        .onError(error -> print(key, "renewal-failed " + error))
        .onCompleted(() -> print(key, "lease-lost the keep-alive completed"))
        .build());
    client.getWatchClient().watch(
        bytes(key),
        WatchOption.builder().withCreateNotify(true).build(),
        response -> {
          watching.complete(response);
          response.getEvents().forEach(event -> print(key, "event"));
        },
        error -> print(key, "watch-ended " + error),
        () -> print(key, "watch-ended the watch completed"));
    CompletableFuture.allOf(renewed, watching).join();
    resolver.grow();
    clients.put(key, client);
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text.getBytes());
  }

  private static void print(String subject, String text) {
    System.out.println(subject + " " + text.replace('\n', ' '));
  }
}
