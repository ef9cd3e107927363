// An in-memory transport for tests. Functions answer the unary calls, and the test drives the
// streams directly.

import { Wakeup } from "../../base/async/wakeup.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { BidiStream, CallOptions } from "../../rpc/grpc/client-types.ts";
import type { Transport } from "../connection/grpc-transport.ts";

/** The server side of a bidirectional stream, controlled by the test. */
export class FakeStream<Request, Response> {
  readonly requests: Request[] = [];
  readonly options: CallOptions;
  #responses: Response[] = [];
  #failure: StatusError | undefined;
  #ended = false;
  readonly #wakeup = new Wakeup();
  #onRequest: (() => void) | undefined;

  constructor(options: CallOptions = {}) {
    this.options = options;
    if (options.signal?.aborted) this.fail(cancelled());
    options.signal?.addEventListener("abort", () => this.fail(cancelled()), { once: true });
  }

  get ended(): boolean {
    return this.#ended;
  }

  respond(response: Response): void {
    this.#responses.push(response);
    this.#wakeup.wake();
  }

  /** Ends the stream without an error. */
  finish(): void {
    this.#ended = true;
    this.#wakeup.wake();
  }

  fail(error: StatusError): void {
    if (this.#ended) return;
    this.#failure = error;
    this.#ended = true;
    this.#wakeup.wake();
  }

  /** Resolves once `count` requests have been written. */
  async written(count: number): Promise<Request[]> {
    while (this.requests.length < count) {
      await new Promise<void>((resolve) => {
        this.#onRequest = resolve;
      });
    }
    return this.requests;
  }

  /** Returns the client side of the stream. */
  asBidi(): BidiStream<Request, Response> {
    const never = new Promise<never>(() => {});
    return {
      headers: never,
      trailers: never,
      write: async (request) => {
        if (this.#ended) throw cancelled();
        this.requests.push(request);
        this.#onRequest?.();
      },
      end: () => {},
      cancel: () => this.fail(cancelled()),
      [Symbol.asyncIterator]: () => this.#read(),
    };
  }

  async *#read(): AsyncGenerator<Response, void> {
    for (;;) {
      const response = this.#responses.shift();
      if (response !== undefined) {
        yield response;
      } else if (this.#failure) {
        throw this.#failure;
      } else if (this.#ended) {
        return;
      } else {
        await this.#wakeup.wait();
      }
    }
  }
}

/**
 * Builds a transport from the given handlers. Methods without a handler fail with UNIMPLEMENTED.
 */
export function fakeTransport(
  services: {
    readonly [Service in "kv" | "watch" | "lease" | "cluster" | "maintenance" | "auth"]?: Partial<
      Transport[Service]
    >;
  },
): Transport {
  const service = (methods: object | undefined) =>
    new Proxy(methods ?? {}, {
      get: (target, name) =>
        Reflect.get(target, name) ??
        (() =>
          Promise.reject(
            new StatusError(
              Status.UNIMPLEMENTED,
              `The fake transport has no handler for ${String(name)}`,
            ),
          )),
    }) as never;
  return {
    kv: service(services.kv),
    watch: service(services.watch),
    lease: service(services.lease),
    cluster: service(services.cluster),
    maintenance: service(services.maintenance),
    auth: service(services.auth),
    close: async () => {},
  };
}

function cancelled(): StatusError {
  return new StatusError(Status.CANCELLED, "stream was cancelled");
}
