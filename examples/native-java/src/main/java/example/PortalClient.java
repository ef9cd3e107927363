package example;

import com.google.protobuf.ByteString;
import com.google.protobuf.InvalidProtocolBufferException;
import com.google.protobuf.MessageLite;
import com.google.protobuf.Parser;
import com.xum.proto.portal.AnyReply;
import com.xum.proto.portal.ErrorResponse;
import com.xum.proto.portal.GetRequest;
import com.xum.proto.portal.GetResponse;
import com.xum.proto.portal.MessageType;
import com.xum.proto.portal.SetRequest;
import com.xum.proto.portal.SetResponse;
import com.xum.proto.portal.WatchCreateRequest;
import com.xum.proto.portal.WatchCreateResponse;
import com.xum.proto.portal.WatchEvent;
import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.DataInputStream;
import java.io.DataOutputStream;
import java.io.IOException;
import java.net.Socket;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.LongFunction;

/**
 * A thread-safe client for Portal's native protocol that pipelines requests on one connection. Copy it together with
 * portal.proto.
 *
 * <p>Replies are matched to requests by id. Futures complete on the reader thread, so move slow work to another thread
 * with {@code thenApplyAsync}. If the connection is lost, all pending futures fail with an IOException.
 */
public final class PortalClient implements AutoCloseable {
  /** Thrown when the server rejects a request. */
  public static final class RequestException extends RuntimeException {
    private final int code;

    RequestException(ErrorResponse error) {
      super(error.getMessage());
      code = error.getCode();
    }

    /** Returns the gRPC code: 3 invalid argument, 7 permission denied, 14 unavailable. */
    public int code() {
      return code;
    }
  }

  private record Pending<R>(Parser<R> parser, CompletableFuture<R> reply) {
    void complete(byte[] payload) throws InvalidProtocolBufferException {
      reply.complete(parser.parseFrom(payload));
    }
  }

  private final Socket socket;
  private final DataOutputStream output;
  private final Map<Long, Pending<?>> pending = new ConcurrentHashMap<>();
  private final Map<Long, Consumer<WatchEvent>> watches = new ConcurrentHashMap<>();
  private long lastId;
  private IOException failure;

  public PortalClient(String host, int port) throws IOException {
    socket = new Socket(host, port);
    socket.setTcpNoDelay(true);
    output = new DataOutputStream(new BufferedOutputStream(socket.getOutputStream()));
    Thread reader = new Thread(this::readAll, "portal-client");
    reader.setDaemon(true);
    reader.start();
  }

  public CompletableFuture<SetResponse> set(String key, String value) {
    SetRequest.Builder request =
        SetRequest.newBuilder()
            .setKey(ByteString.copyFromUtf8(key))
            .setValue(ByteString.copyFromUtf8(value));
    return call(MessageType.MsgSetReq, id -> request.setRequestId(id).build(), SetResponse.parser());
  }

  /** Returns an empty result if the key does not exist. */
  public CompletableFuture<Optional<String>> get(String key) {
    GetRequest.Builder request = GetRequest.newBuilder().setKey(ByteString.copyFromUtf8(key));
    return call(MessageType.MsgGetReq, id -> request.setRequestId(id).build(), GetResponse.parser())
        .thenApply(
            reply ->
                reply.getFound() ? Optional.of(reply.getValue().toStringUtf8()) : Optional.empty());
  }

  /**
   * Calls {@code listener} with every change of the key from now on. The future completes when the watch has started.
   * An event whose {@code canceled} is set is the last one.
   */
  public CompletableFuture<WatchCreateResponse> watch(String key, Consumer<WatchEvent> listener) {
    WatchCreateRequest.Builder request =
        WatchCreateRequest.newBuilder().setKey(ByteString.copyFromUtf8(key));
    return call(
        MessageType.MsgWatchCreateReq,
        id -> {
          // Use the request id as the watch id, because it is unique on this connection.
          watches.put(id, listener);
          return request.setWatchId(id).setRequestId(id).build();
        },
        WatchCreateResponse.parser());
  }

  /**
   * Sends any request. {@code withId} builds the request from its assigned id. Concurrent calls are pipelined,
   * whether they come from one thread or from several.
   */
  public <R> CompletableFuture<R> call(
      MessageType type, LongFunction<MessageLite> withId, Parser<R> parser) {
    CompletableFuture<R> reply = new CompletableFuture<>();
    synchronized (output) {
      if (failure != null) return CompletableFuture.failedFuture(failure);
      long id = ++lastId;
      pending.put(id, new Pending<>(parser, reply));
      try {
        MessageLite request = withId.apply(id);
        output.writeInt(type.getNumber());
        output.writeInt(request.getSerializedSize());
        request.writeTo(output);
        output.flush();
      } catch (IOException error) {
        pending.remove(id);
        reply.completeExceptionally(error);
      }
    }
    return reply;
  }

  @Override
  public void close() throws IOException {
    socket.close();
  }

  private void readAll() {
    try (DataInputStream input =
        new DataInputStream(new BufferedInputStream(socket.getInputStream()))) {
      while (true) {
        int type = input.readInt();
        byte[] payload = input.readNBytes(input.readInt());
        onFrame(type, payload);
      }
    } catch (IOException error) {
      synchronized (output) {
        failure = new IOException("lost the connection to Portal", error);
      }
      pending.values().forEach(one -> one.reply().completeExceptionally(failure));
      pending.clear();
    }
  }

  private void onFrame(int type, byte[] payload) throws IOException {
    if (type == MessageType.MsgWatchEvent_VALUE) {
      WatchEvent event = WatchEvent.parseFrom(payload);
      Consumer<WatchEvent> listener = watches.get(event.getWatchId());
      if (listener != null) listener.accept(event);
      return;
    }
    Pending<?> request = pending.remove(AnyReply.parseFrom(payload).getRequestId());
    if (type == MessageType.MsgErrorRsp_VALUE) {
      RequestException error = new RequestException(ErrorResponse.parseFrom(payload));
      // An error without a request concerns the connection, which the server then closes.
      if (request == null) throw new IOException(error);
      request.reply().completeExceptionally(error);
    } else if (request != null) {
      request.complete(payload);
    }
  }
}
