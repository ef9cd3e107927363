package example;

import com.google.protobuf.ByteString;
import com.xum.proto.portal.DeleteRequest;
import com.xum.proto.portal.DeleteResponse;
import com.xum.proto.portal.Event;
import com.xum.proto.portal.MessageType;
import com.xum.proto.portal.SetResponse;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.LinkedBlockingQueue;

/** Demonstrates the native protocol: set, get, pipelined requests, a watch and an error. */
public final class Example {
  /** Takes a host and a port, by default 127.0.0.1 and 2378. */
  public static void main(String[] args) throws Exception {
    String host = args.length > 0 ? args[0] : "127.0.0.1";
    int port = args.length > 1 ? Integer.parseInt(args[1]) : 2378;
    try (PortalClient client = new PortalClient(host, port)) {
      setAndGet(client);
      manyAtOnce(client);
      watch(client);
      fail(client);
    }
  }

  private static void setAndGet(PortalClient client) {
    client.set("example/colour", "green").join();
    System.out.println("colour: " + client.get("example/colour").join().orElse("(none)"));
    System.out.println("shape: " + client.get("example/shape").join().orElse("(none)"));
  }

  /** Pipelines a thousand requests by sending them all before it waits for a reply. */
  private static void manyAtOnce(PortalClient client) {
    List<CompletableFuture<SetResponse>> replies = new ArrayList<>();
    for (int i = 0; i < 1000; i++) {
      replies.add(client.set("example/number/" + i, String.valueOf(i * i)));
    }
    replies.forEach(CompletableFuture::join);
    String last = client.get("example/number/999").join().orElseThrow();
    System.out.println("squares: " + replies.size() + ", the last one is " + last);
  }

  private static void watch(PortalClient client) throws InterruptedException {
    BlockingQueue<Event> events = new LinkedBlockingQueue<>();
    client.watch("example/colour", event -> events.addAll(event.getEventsList())).join();

    client.set("example/colour", "blue").join();
    // You can send any request in portal.proto this way.
    DeleteRequest.Builder deletion =
        DeleteRequest.newBuilder().setKey(ByteString.copyFromUtf8("example/colour"));
    client
        .call(
            MessageType.MsgDeleteReq,
            id -> deletion.setRequestId(id).build(),
            DeleteResponse.parser())
        .join();

    for (int seen = 0; seen < 2; seen++) {
      Event event = events.take();
      String key = event.getKv().getKey().toStringUtf8();
      String value = event.getKv().getValue().toStringUtf8();
      boolean isSet = event.getType() == Event.Type.SET;
      System.out.println("event: " + (isSet ? "set " + key + " " + value : "delete " + key));
    }
  }

  private static void fail(PortalClient client) {
    try {
      client.set("", "a value without a key").join();
    } catch (CompletionException error) {
      if (!(error.getCause() instanceof PortalClient.RequestException refusal)) throw error;
      System.out.println("error " + refusal.code() + ": " + refusal.getMessage());
    }
  }
}
