// The client side of the gRPC transport. It adapts a gRPC channel to the Connection interface.

import { Wakeup } from "../../../base/async/wakeup.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { Channel } from "../../../rpc/grpc/client/channel.ts";
import { UnaryListener } from "../../../rpc/grpc/client/unary-listener.ts";
import type {
  ClientCallHandle,
  ClientCallListener,
  CallOptions as GrpcCallOptions,
} from "../../../rpc/grpc/client-types.ts";
import type { Metadata } from "../../../rpc/grpc/metadata.ts";
import { RpcError } from "../../../rpc/grpc/rpc-error.ts";
import { onlyGrpcProxy } from "../../../rpc/grpc/subchannel/proxy-choice.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { notExecutedError } from "../calls/call-error.ts";
import { checkHead, defaultConnectTimeoutMs, defaultMaxMessageBytes } from "../calls/call-head.ts";
import { StreamSocket } from "../calls/stream-socket.ts";
import type {
  CallHead,
  CallOptions,
  Connection,
  DialOptions,
  Reply,
  Socket,
} from "../transport.ts";
import { headersOf, metadataOf } from "./grpc-headers.ts";

/** By default, other gRPC servers reject pings that are less than five minutes apart. */
const keepalive = { timeMs: 330_000, timeoutMs: 20_000, permitWithoutStream: false };
/**
 * The backoff is short so that a recovered node is reached quickly. The selector already avoids
 * nodes that are down.
 */
const backoff = { initialMs: 50, maxMs: 1_000 };

export class GrpcConnection implements Connection {
  readonly #address: string;
  /** The channel, or the error if the address is unusable. */
  readonly #channel: Channel | StatusError;
  readonly #calls = new Set<ClientCallHandle>();
  readonly #idle = new Wakeup();
  #isClosed = false;

  constructor(address: string, options: DialOptions) {
    this.#address = address;
    this.#channel = createChannel(address, options);
  }

  call(head: CallHead, body: Uint8Array, { signal }: CallOptions = {}): Promise<Reply> {
    return new Promise((resolve, reject) => {
      const channel = this.#channelFor(head);
      let metadata: Metadata | undefined;
      const options = {
        ...callOptions(head, signal),
        onHeaders: (headers: Metadata) => {
          metadata = headers;
        },
      };
      const listener = new UnaryListener(
        (source, start, end) => source.subarray(start, end),
        options,
        (reply) => {
          this.#remove(call);
          resolve({
            headers: metadata === undefined ? {} : headersOf(metadata).headers,
            body: reply,
          });
        },
        (error) => {
          this.#remove(call);
          reject(errorOf(error));
        },
      );
      const call = channel.start(methodOf(head, "unary"), options, listener);
      this.#calls.add(call);
      listener.begin(call, body);
    });
  }

  open(head: CallHead, { signal }: CallOptions = {}): Socket {
    let call: ClientCallHandle | undefined;
    const cancel = (): void => call?.cancel();
    const socket = new StreamSocket(cancel, cancel);
    const listener: ClientCallListener = {
      onHeaders() {},
      onMessage: (source, start, end) => socket.onMessage(source.subarray(start, end)),
      onDrain: () => socket.onDrain(),
      onEnd: (code, message, trailers) => {
        if (call !== undefined) this.#remove(call);
        const error = new RpcError(code, message, trailers);
        socket.finish(code === Status.OK ? undefined : errorOf(error));
      },
    };
    try {
      const channel = this.#channelFor(head);
      const opened = channel.start(methodOf(head, "bidi"), callOptions(head, signal), listener);
      call = opened;
      this.#calls.add(opened);
      socket.attach({
        write: (body) => opened.write(body, 0, body.length),
        end: () => opened.halfClose(),
        pause: () => opened.pause(),
        resume: () => opened.resume(),
      });
    } catch (error) {
      socket.finish(error as StatusError);
    }
    return socket;
  }

  async close(graceMs = 0): Promise<void> {
    this.#isClosed = true;
    if (this.#calls.size > 0 && graceMs > 0) await this.#idle.waitAtMost(systemClock, graceMs);
    for (const call of [...this.#calls]) call.cancel("the connection was closed");
    if (this.#channel instanceof Channel) await this.#channel.close(0);
  }

  /** Returns the channel for a call. Throws a StatusError if the call cannot be started. */
  #channelFor(head: CallHead): Channel {
    checkHead(head);
    if (this.#isClosed) {
      throw notExecutedError(`the connection to ${this.#address} is closed`);
    }
    if (this.#channel instanceof Channel) return this.#channel;
    throw notExecutedError(this.#channel.message, this.#channel);
  }

  #remove(call: ClientCallHandle): void {
    this.#calls.delete(call);
    if (this.#calls.size === 0) this.#idle.wake();
  }
}

function createChannel(address: string, options: DialOptions): Channel | StatusError {
  try {
    return new Channel(address, {
      ...onlyGrpcProxy(),
      tls: options.tls,
      connectTimeoutMs: options.connectTimeoutMs ?? defaultConnectTimeoutMs,
      maxReceiveMessageBytes: options.messageBytesMax ?? defaultMaxMessageBytes,
      keepalive,
      backoff,
    });
  } catch (error) {
    if (error instanceof StatusError) return error;
    throw error;
  }
}

function methodOf({ service, endpoint }: CallHead, kind: MethodInfo["kind"]): MethodInfo {
  return { path: `/${service}/${endpoint}`, service, name: endpoint, kind };
}

function callOptions(head: CallHead, signal: AbortSignal | undefined): GrpcCallOptions {
  const metadata = metadataOf(head.headers, head.contentType);
  const hasTime = head.timeoutMs !== Number.POSITIVE_INFINITY;
  return {
    ...(metadata && { metadata }),
    ...(signal && { signal }),
    ...(hasTime && { timeoutMs: head.timeoutMs }),
  };
}

function errorOf(error: RpcError): StatusError {
  const isUnsent = error.notExecuted && error.code !== Status.CANCELLED;
  if (isUnsent) return notExecutedError(error.message, error);
  return new StatusError(error.code, error.message, { cause: error });
}
