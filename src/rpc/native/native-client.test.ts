// Tests the client against a scripted frame server.

import { expect, onTestFinished, test } from "vitest";
import { Status } from "../../base/status.ts";
import { AnyReply, MessageType } from "../../wire/generated/portal.ts";
import type { FrameConnection } from "../frames/frame-connection.ts";
import { listenFrames } from "../frames/frame-endpoints.ts";
import { NativeClient } from "./native-client.ts";

const { MsgAuthReq, MsgGetReq, MsgHelloReq, MsgSetReq, MsgWatchEvent } = MessageType;

/**
 * Starts a server that sends an empty reply to every request except Hello. `types` lists the
 * request types of each connection.
 */
async function serve(onHello: (connection: FrameConnection) => unknown) {
  const types: number[][] = [];
  const listener = await listenFrames({ port: 0 }, async (connection) => {
    const own: number[] = [];
    types.push(own);
    for await (const { type, payload } of connection) {
      own.push(type);
      if (type === MsgHelloReq) onHello(connection);
      else await connection.send(type + 1, AnyReply.encode(AnyReply.decode(payload)).finish());
    }
  });
  onTestFinished(() => listener.close());
  return { address: listener.address, types };
}

test("does not resend requests after a lost connection, and reconnects and authenticates once", async () => {
  const { address, types } = await serve((connection) => connection.destroy());
  await using client = await NativeClient.connect({
    address: `tcp://${address}`,
    auth: { token: "t" },
  });
  await expect(client.hello()).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
    notExecuted: false,
  });
  await Promise.all([client.set("a", "1"), client.get("a"), client.close()]);
  expect(types).toEqual([
    [MsgAuthReq, MsgHelloReq],
    [MsgAuthReq, MsgSetReq, MsgGetReq],
  ]);
});

test.each([
  [MsgWatchEvent, "cannot decode a reply"],
  [0x48545450, "does not speak the native protocol"],
])(
  "an invalid frame of type %d fails the request without crashing the process",
  async (type, text) => {
    const { address } = await serve((connection) =>
      connection.send(type, Buffer.from([0x0a, 0x7f])),
    );
    await using client = await NativeClient.connect({ address });
    await expect(client.hello()).rejects.toThrow(text);
  },
);

test("rejects with DEADLINE_EXCEEDED if no reply arrives in time", async () => {
  const { address } = await serve(() => undefined);
  await using client = await NativeClient.connect({
    address,
    timeoutMs: 10,
    connectTimeoutMs: 60_000,
  });
  await expect(client.hello()).rejects.toMatchObject({ code: Status.DEADLINE_EXCEEDED });
});

test("accepts an options object that is shared with other clients", async () => {
  const { address, types } = await serve(() => undefined);
  const shared = { address, region: "west", timeoutMs: 0, user: { token: "t", team: "a" } };
  await using client = await NativeClient.connect(shared);
  await client.get("a");
  expect(types).toEqual([[MsgAuthReq, MsgGetReq]]);
});
