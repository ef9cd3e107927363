// The service and the helpers that the transport tests share.

import { AsyncLocalStorage } from "node:async_hooks";
import { Status, type StatusCode, StatusError } from "../../src/base/status.ts";
import type {
  CallContext,
  CallHandler,
  CallHead,
  EndpointKind,
  Reply,
  Socket,
} from "../../src/micro/transport/transport.ts";

/** Returns a call head for an endpoint of the test service. */
export function headOf(endpoint: string, more: Partial<CallHead> = {}): CallHead {
  return {
    service: "test.Echo",
    endpoint,
    contentType: "application/json",
    headers: {},
    timeoutMs: 60_000,
    ...more,
  };
}

export function bytesOf(text: string): Uint8Array {
  return Buffer.from(text);
}

export function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

/**
 * Returns the status code that the promise rejects with, or undefined if it resolves or rejects
 * with another kind of error.
 */
export async function codeOf(promise: Promise<unknown>): Promise<StatusCode | undefined> {
  const error = await errorOf(promise);
  return error instanceof StatusError ? error.code : undefined;
}

/** Returns the error that the promise rejects with, or undefined if it resolves. */
export async function errorOf(promise: Promise<unknown>): Promise<unknown> {
  try {
    await promise;
  } catch (error) {
    return error;
  }
  return undefined;
}

export async function allOf(socket: Socket): Promise<string[]> {
  const texts: string[] = [];
  for await (const message of socket.messages) texts.push(textOf(message));
  return texts;
}

/** The async context that the `enter` and `enterStream` endpoints report and then overwrite. */
export const storage = new AsyncLocalStorage<string>();

const unary = ["echo", "head", "fail", "crash", "hang", "large", "enter"];
const streams = [
  "enterStream",
  "chat",
  "count",
  "sum",
  "first",
  "refuse",
  "deny",
  "wait",
  "flood",
  "sink",
];

/** A test service that records what it receives, so that tests can check both ends of a call. */
export class EchoService implements CallHandler {
  /** The call heads received, in order. */
  readonly heads: CallHead[] = [];
  readonly peers: string[] = [];
  /** The abort reasons that the `hang` and `wait` endpoints saw. */
  readonly aborts: unknown[] = [];
  /** The values of `storage` that their abort listeners saw. */
  readonly abortContexts: unknown[] = [];
  /** Number of messages that `flood` has sent. `taken` counts those that `sink` has read. */
  sent = 0;
  taken = 0;
  /** Lets the `sink` endpoint start reading. */
  release: () => void = () => undefined;

  kindOf(service: string, endpoint: string): EndpointKind | undefined {
    if (service !== "test.Echo") return undefined;
    if (unary.includes(endpoint)) return "unary";
    return streams.includes(endpoint) ? "stream" : undefined;
  }

  async call(head: CallHead, body: Uint8Array, context: CallContext): Promise<Reply> {
    this.heads.push(head);
    this.peers.push(context.peer);
    switch (head.endpoint) {
      case "fail":
        throw new StatusError(Number(textOf(body)) as StatusCode, "as asked: 100 % ü");
      case "enter": {
        const found = storage.getStore() ?? "nothing";
        storage.enterWith(textOf(body));
        return { headers: {}, body: bytesOf(found) };
      }
      case "crash":
        throw new TypeError("a secret");
      case "hang":
        storage.enterWith(textOf(body));
        await this.#aborted(context);
        return { headers: {}, body };
      case "large":
        return { headers: {}, body: Buffer.alloc(Number(textOf(body)), 1) };
      default:
        return { headers: { "x-seen": head.headers["x-id"] ?? "nothing" }, body };
    }
  }

  async open(head: CallHead, socket: Socket, context: CallContext): Promise<void> {
    this.heads.push(head);
    switch (head.endpoint) {
      case "enterStream": {
        const found = storage.getStore() ?? "nothing";
        storage.enterWith("a stream");
        return socket.send(bytesOf(found));
      }
      case "chat":
        for await (const message of socket.messages) await socket.send(message);
        return;
      case "count": {
        const [count = "0"] = await allOf(socket);
        for (let i = 0; i < Number(count); i++) await socket.send(bytesOf(String(i)));
        return;
      }
      case "sum": {
        const numbers = await allOf(socket);
        await socket.send(bytesOf(String(numbers.reduce((sum, one) => sum + Number(one), 0))));
        return;
      }
      case "first":
        for await (const message of socket.messages) {
          await socket.send(message);
          break;
        }
        return socket.send(bytesOf("and no more"));
      case "refuse":
      case "deny":
        if (head.endpoint === "refuse") await socket.send(bytesOf("before"));
        throw new StatusError(Status.FAILED_PRECONDITION, "not now");
      case "flood":
        for (;;) {
          await socket.send(Buffer.alloc(10_000));
          this.sent++;
        }
      case "sink":
        await new Promise<void>((resolve) => {
          this.release = resolve;
        });
        for await (const _ of socket.messages) this.taken++;
        return socket.send(bytesOf(String(this.taken)));
      default:
        await this.#aborted(context);
    }
  }

  async #aborted({ signal }: CallContext): Promise<void> {
    if (!signal.aborted) {
      await new Promise<void>((resolve) => {
        const onAbort = () => {
          this.abortContexts.push(storage.getStore());
          resolve();
        };
        signal.addEventListener("abort", onAbort, { once: true });
      });
    }
    this.aborts.push(signal.reason);
  }
}
