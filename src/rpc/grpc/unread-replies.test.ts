// A client that requests a lot of data and reads none of it uses a bounded amount of server memory,
// even if all its requests arrive at once.

import { expect, it } from "vitest";
import { Status } from "../../base/status.ts";
import { connect } from "../http2/connect.ts";
import type { HeaderList, StreamReceiver } from "../http2/types.ts";
import { GrpcServer } from "./server/server.ts";

const reply = Buffer.alloc(1024 * 1024);
const maxSessionBytes = 8 * reply.length;

it("rejects requests once a client's unread responses exceed the limit", async () => {
  const server = new GrpcServer();
  server.addRawUnary("/test.Big/Get", (call) => call.reply(reply, 0, reply.length));
  const listener = await server.listen({
    host: "127.0.0.1",
    port: 0,
    http2Options: { sessionBytesMax: maxSessionBytes },
  });
  const session = await connect(
    { host: "127.0.0.1", port: listener.port, http2Options: { streamWindowBytes: 1 } },
    {},
  );
  try {
    const statuses: string[] = [];
    await new Promise<void>((resolve) => {
      // Open all streams first, so that they are admitted before any request message arrives.
      const streams = Array.from({ length: 100 }, () =>
        session.request(requestHeaders, false, new Statuses(statuses, resolve)),
      );
      for (const stream of streams) stream.sendMessage(Buffer.alloc(0), 0, 0, true);
    });
    expect(new Set(statuses)).toEqual(new Set([String(Status.RESOURCE_EXHAUSTED)]));
    expect(statuses.length).toBeGreaterThan(85);
    for (const one of listener.sessions) {
      expect(one.bufferedBytes).toBeLessThan(maxSessionBytes + 2 * reply.length);
    }
  } finally {
    session.destroy();
    await server.shutdown(0);
  }
});

const requestHeaders = [
  ":method",
  "POST",
  ":scheme",
  "http",
  ":path",
  "/test.Big/Get",
  ":authority",
  "test",
  "content-type",
  "application/grpc",
  "te",
  "trailers",
];

class Statuses implements StreamReceiver {
  readonly #statuses: string[];
  readonly #enough: () => void;

  constructor(statuses: string[], enough: () => void) {
    this.#statuses = statuses;
    this.#enough = enough;
  }

  onHeaders(headers: HeaderList): void {
    const at = headers.indexOf("grpc-status");
    if (at < 0) return;
    this.#add(headers[at + 1] as string);
  }

  #add(status: string): void {
    this.#statuses.push(status);
    if (this.#statuses.length === 90) this.#enough();
  }

  onData(): void {}
  onTrailers(): void {}
  onReset(errorCode: number): void {
    this.#add(`reset ${errorCode}`);
  }
  onWritable(): void {}
}
