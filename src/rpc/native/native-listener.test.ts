// Tests the handling of stalled connections, on a manual clock.

import { expect, test } from "vitest";
import type { Connection, ConnectionHandler, Network } from "../../io/net/network.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MessageType } from "../../wire/generated/portal.ts";
import type { NativeCall } from "./native-call.ts";
import { NativeListener } from "./native-listener.ts";
import type { NativeSession } from "./native-session.ts";

/**
 * Opens a listener with one fake client, which records what it receives. Its socket reports
 * backpressure while `accepts` is false.
 */
async function openPair(answer: (call: NativeCall) => void) {
  const clock = new ManualClock();
  const client = {
    accepts: true,
    drains: 0,
    received: [] as Buffer[],
    handler: {} as ConnectionHandler,
  };
  const connection = {
    set handler(handler: ConnectionHandler) {
      client.handler = handler;
    },
    remoteAddress: "127.0.0.1:1",
    secure: false,
    peerCertificate: () => undefined,
    write(bytes: Uint8Array) {
      client.received.push(Buffer.from(bytes));
      return client.accepts;
    },
    pause() {},
    resume() {},
    end() {},
    destroy() {},
  } as unknown as Connection;
  const network: Pick<Network, "listen"> = {
    async listen(_, onConnection) {
      onConnection(connection);
      return { address: "", port: 1, setSecureContext() {}, async close() {} };
    },
  };
  const session: NativeSession = {
    readsLocally: true,
    set: answer,
    get: answer,
    request: answer,
    onAnswered() {},
    onDrained() {
      client.drains++;
    },
    close() {},
  };
  const options = { maxPayloadBytes: 1000, open: () => session };
  const listener = await NativeListener.open(options, { network: network as Network, clock });
  return { clock, client, listener, text: () => Buffer.concat(client.received).toString("latin1") };
}

const get = Buffer.from([0, 0, 0, MessageType.MsgGetReq, 0, 0, 0, 3, 0x0a, 1, 0x6b]);
const found = Buffer.concat([Buffer.from([0x2a, 0x80, 0x80, 0x80, 1]), Buffer.alloc(2 << 20)]);
const turn = () => new Promise((resolve) => setImmediate(resolve));

test("times out an incomplete request", async () => {
  const { clock, client, text } = await openPair((call) => call.replyValue(undefined, 1));
  client.handler.onData(get.subarray(0, 9));
  clock.advance(20_000);
  await turn();
  expect(text()).toBe("");
  clock.advance(20_000);
  await turn();
  expect(text()).toContain("the rest of a request did not arrive within 30 s");
});

test("does not time out a request while the server has paused reading for a slow client", async () => {
  const calls: NativeCall[] = [];
  const { clock, client, text } = await openPair((call) => calls.push(call));
  client.accepts = false;
  client.handler.onData(Buffer.concat([get, get.subarray(0, 9)]));
  calls[0]?.replyValue(found, 1);
  client.handler.onData(get.subarray(9));
  clock.advance(120_000);
  client.accepts = true;
  client.handler.onWritable();
  await turn();
  calls[1]?.replyValue(found, 1);
  clock.advance(10_000);
  await turn();
  expect(text().includes("did not arrive")).toBe(false);
  expect(text().length).toBeGreaterThan(4 << 20);
});

test("notifies the session of drains on a connection that always has a reply to send", async () => {
  const { client } = await openPair((call) => call.replyValue(undefined, 1));
  client.accepts = false;
  for (let i = 0; i < 2; i++) {
    client.handler.onData(get);
    await turn();
  }
  client.handler.onWritable();
  expect([client.received.length, client.drains]).toEqual([2, 1]);
});
