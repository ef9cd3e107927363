import { once } from "node:events";
import { expect, onTestFinished, test, vi } from "vitest";
import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../../io/time/clock.ts";
import type { Channel } from "../../rpc/grpc/client/channel.ts";
import { damagedDataPrefix } from "../../wire/errors.ts";
import { Failover } from "./failover.ts";

test("a move cancels a stream that made a call while opening, as a resumed watch does", async () => {
  const serving = new Set<Channel>();
  const failover = new Failover(["a", "b"], {
    clock: systemClock,
    openChannel([target]) {
      const channel = {
        state: "READY",
        start: () => ({ cancel: vi.fn() }),
        statistics: () => ({ subchannels: [] }),
        close: async () => undefined,
      } as unknown as Channel;
      if (target === "b") serving.add(channel);
      return channel;
    },
    async probe(channel) {
      if (!serving.has(channel)) throw new StatusError(Status.UNAVAILABLE, "no leader");
    },
  });
  onTestFinished(() => failover.close());
  const cancels: unknown[] = [];
  const start = (onOpen?: () => void) => {
    const work = () => {
      cancels.push(Reflect.apply(failover.start, failover, []).cancel);
      onOpen?.();
      return new Promise(() => undefined);
    };
    void failover.track(work, { onLeft: () => "cancel" });
  };
  start(start);
  failover.check();
  await once(failover.nextMove, "abort");
  expect(cancels).toHaveLength(2);
  for (const cancel of cancels) expect(cancel).toHaveBeenCalledOnce();
});

test("leaves a member whose copy of the data is damaged, although it passes the probe", async () => {
  const failover = new Failover(["a", "b"], {
    clock: systemClock,
    openChannel: () =>
      ({
        state: "READY",
        statistics: () => ({ subchannels: [] }),
        close: async () => undefined,
      }) as unknown as Channel,
    probe: async () => undefined,
  });
  onTestFinished(() => failover.close());
  const moved = once(failover.nextMove, "abort");
  const damage = new StatusError(Status.UNAVAILABLE, `${damagedDataPrefix}a block is damaged`);
  const call = failover.track(() => Promise.reject(damage), { onLeft: () => "cancel" });
  await expect(call).rejects.toBe(damage);
  await moved;
});
