// A client for tests of late writes. A chosen write loses its connection, and the member executes it
// only when the test says so, as a member does that resumes after a pause.

import { onTestFinished } from "vitest";
import { Status, type StatusCode, StatusError } from "../../src/base/status.ts";
import { Client } from "../../src/client/client.ts";
import { connectTransport } from "../../src/client/connection/grpc-transport.ts";

export class LateWrites {
  readonly client: Client;
  /** Runs before each lease revoke, and may throw to fail it. */
  beforeRevoke: () => unknown = () => {};
  #wanted: { readonly text: string; readonly code: StatusCode } | undefined;
  #held: (() => Promise<unknown>) | undefined;

  constructor(endpoints: readonly string[]) {
    const limits = { connectTimeoutMs: 60_000, maxReceiveMessageBytes: 1 << 26 };
    const real = connectTransport({ endpoints, tls: undefined, ...limits });
    const { put, deleteRange, txn } = real.kv;
    const kv = {
      ...real.kv,
      put: this.#intercept(put),
      deleteRange: this.#intercept(deleteRange),
      txn: this.#intercept(txn),
    };
    const leaseRevoke: typeof real.lease.leaseRevoke = async (request, options) => {
      await this.beforeRevoke();
      return real.lease.leaseRevoke(request, options);
    };
    const transport = { ...real, kv, lease: { ...real.lease, leaseRevoke } };
    this.client = new Client({ timeoutMs: 60_000 }, { transport });
    onTestFinished(() => this.client.close());
  }

  /** Holds back the next write that has `text` in a key or a value, and fails it with `code`. */
  hold(text: string, code: StatusCode = Status.UNAVAILABLE): void {
    this.#wanted = { text, code };
  }

  /** Lets the member execute the held write. It may refuse it because its lease has ended. */
  async deliver(): Promise<void> {
    if (!this.#held) throw new Error("No write was held back");
    await this.#held().catch((error: StatusError) => {
      if (error.code !== Status.NOT_FOUND) throw error;
    });
  }

  #intercept<Request, Options, Response>(
    send: (request: Request, options?: Options) => Promise<Response>,
  ) {
    return async (request: Request, options?: Options): Promise<Response> => {
      const wanted = this.#wanted;
      if (!wanted || !contains(request, wanted.text)) return send(request, options);
      this.#wanted = undefined;
      this.#held = () => send(request);
      throw new StatusError(wanted.code, "no response");
    };
  }
}

function contains(value: unknown, text: string): boolean {
  if (value instanceof Uint8Array) return Buffer.from(value).includes(text);
  return value instanceof Object && Object.values(value).some((one) => contains(one, text));
}
