import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Channel } from "../../rpc/grpc/client/channel.ts";
import { outOfService } from "../../wire/errors.ts";
import { Caller } from "./caller.ts";
import { Failover } from "./failover.ts";
import type { Transport } from "./grpc-transport.ts";

/** Member "a" is out of service, and member "b" answers no probe until `connect` is called. */
function connectToRefusingMember() {
  const connected = withResolvers<void>();
  const answer = (channel: Pick<Channel, "start">) => Reflect.apply(channel.start, channel, []);
  const openChannel = ([target]: readonly string[]) =>
    ({
      state: "READY",
      start: async () => {
        if (target === "b") return connected.promise.then(() => target);
        throw new StatusError(outOfService.code, outOfService.message, { notExecuted: true });
      },
      statistics: () => ({ subchannels: [] }),
      close: async () => undefined,
    }) as unknown as Channel;
  const failover = new Failover(["a", "b"], { clock: systemClock, openChannel, probe: answer });
  onTestFinished(() => failover.close());
  const caller = new Caller(
    { timeoutMs: 60_000, retry: { attempts: 4, minDelayMs: 1, maxDelayMs: 1 } },
    {
      transport: { failover } as Transport,
      clock: systemClock,
      random: Math.random,
      tokens: undefined,
    },
  );
  const write = (options = {}) =>
    caller.unary(() => answer(failover), "write", options).catch((error: Error) => error);
  return { write, caller, connect: connected.resolve };
}

test.each([60_000, 0])(
  "the last attempt waits for the move from a refusing member (timeoutMs %i)",
  async (timeoutMs) => {
    const { write, connect } = connectToRefusingMember();
    const result = write({ timeoutMs });
    await sleep(200);
    connect();
    expect(await result).toBe("b");
  },
);

test("a call reports the member's refusal if no other member answers in time", async () => {
  const { write } = connectToRefusingMember();
  expect(await write({ timeoutMs: 800 })).toMatchObject({
    message: outOfService.message,
    notExecuted: true,
  });
});

test("closing the client ends the wait for the move", async () => {
  const { write, caller } = connectToRefusingMember();
  const result = write();
  await sleep(200);
  caller.close();
  expect(await Promise.race([result, sleep(1)])).toMatchObject({ name: "ClosedError" });
});
