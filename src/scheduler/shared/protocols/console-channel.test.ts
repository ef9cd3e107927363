import { Duplex, PassThrough } from "node:stream";
import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { ConsoleChannel, encodeFrame } from "./console-channel.ts";

function connect() {
  const clock = new ManualClock();
  const [up, down] = [new PassThrough(), new PassThrough()];
  const open = (readable: PassThrough, writable: PassThrough) =>
    new ConsoleChannel(
      Duplex.from({ readable, writable }).on("error", () => {}),
      clock,
    );
  const wait = async (seconds: number) => {
    for (let second = 0; second < seconds; second += 5) {
      await clock.advance(5_000);
      await nextTurn();
    }
  };
  return { up, wait, agent: open(up, down), openClient: () => open(down, up) };
}

test("a receiver that takes nothing holds the sender back, and both stay connected", async () => {
  const { agent, openClient, wait } = connect();
  const client = openClient();
  let sent = 0;
  void (async () => {
    for (; sent < 100; sent++) await client.send("input", Buffer.of(sent));
  })();
  await wait(60);
  expect([sent, client.closed.aborted, agent.closed.aborted]).toEqual([32, false, false]);
  for (let next = 0; next < 100; next++) expect((await agent.receive())?.payload[0]).toBe(next);
});

test("a peer that hangs is given up after half a minute", async () => {
  const { agent, wait } = connect();
  await wait(30);
  expect(agent.closed.aborted).toBe(false);
  await wait(10);
  expect(agent.closed.reason.message).toBe("no response for 30 s");
  expect(await agent.receive()).toBeUndefined();
});

test("a connection that ends within a frame delivers only the whole frames", async () => {
  const { agent, up } = connect();
  up.write(encodeFrame("input", Buffer.from("whole")));
  up.end(encodeFrame("input", Buffer.from("half")).subarray(0, -1));
  expect(String((await agent.receive())?.payload)).toBe("whole");
  expect(await agent.receive()).toBeUndefined();
});

test.each([
  ["oversized frame", Buffer.of(3, 255, 255, 255, 255)],
  ["too fast", Buffer.concat(Array(40).fill(encodeFrame("input")))],
])("a peer cannot fill the memory: %s", async (reason, bytes) => {
  const { agent, up, wait } = connect();
  up.write(bytes);
  await wait(1);
  expect(agent.closed.reason.message).toContain(reason);
});
