import { expect, test } from "vitest";
import { FairQueue, senderOf } from "./fair-queue.ts";

/** Returns jobs that finish on demand, and records the order in which they start. */
function jobs() {
  const began: string[] = [];
  const ends: (() => void)[] = [];
  const job = (name: string) => () => {
    began.push(name);
    return new Promise<string>((resolve) => ends.push(() => resolve(name)));
  };
  const endAll = async () => {
    while (ends.length > 0) {
      ends.shift()?.();
      await new Promise((resolve) => setImmediate(resolve));
    }
  };
  return { began, job, endAll };
}

test("a flood from one sender does not make another sender wait for its whole queue", async () => {
  const { began, job, endAll } = jobs();
  const queue = new FairQueue({ concurrency: 1, maxWaitingPerSender: 100, maxWaiting: 1000 });
  const flood = Array.from({ length: 50 }, (_, i) => queue.run("bad", job(`bad ${i}`)));
  const honest = queue.run("good", job("good"));
  await endAll();
  expect(await honest).toBe("good");
  await Promise.all(flood);
  expect(began.indexOf("good")).toBeLessThanOrEqual(2);
  expect(began).toHaveLength(51);
});

test("enforces the per-sender and total limits by rejecting jobs of the longest queue", async () => {
  const { job, endAll } = jobs();
  const queue = new FairQueue({ concurrency: 1, maxWaitingPerSender: 3, maxWaiting: 4 });
  const bad = Array.from({ length: 5 }, (_, i) => queue.run("bad", job(`bad ${i}`)));
  const good = [queue.run("a", job("a")), queue.run("b", job("b")), queue.run("c", job("c"))];
  const settled = Promise.allSettled([...bad, ...good]);
  expect(queue.waiting).toBe(4);
  await endAll();
  const outcomes = (await settled).map((one) =>
    one.status === "fulfilled" ? one.value : String((one.reason as Error).message),
  );
  expect(outcomes).toEqual([
    "bad 0",
    "bad 1",
    "etcdserver: too many requests",
    "etcdserver: too many requests",
    "etcdserver: too many requests",
    "a",
    "b",
    "c",
  ]);
});

test("skips abandoned jobs and continues after a failed job", async () => {
  const { began, job, endAll } = jobs();
  const queue = new FairQueue({ concurrency: 1, maxWaitingPerSender: 10, maxWaiting: 10 });
  const first = queue.run("a", job("first"));
  const gone = queue.run("a", job("gone"), () => false);
  const failing = queue.run("a", () => Promise.reject(new Error("no")));
  const last = queue.run("a", job("last"));
  const settled = Promise.allSettled([gone, failing]);
  await endAll();
  expect([await first, await last]).toEqual(["first", "last"]);
  expect((await settled).map((one) => one.status)).toEqual(["rejected", "rejected"]);
  expect(began).toEqual(["first", "last"]);
});

test("senderOf ignores the port and reduces an IPv6 address to its /64 prefix", () => {
  expect(senderOf("10.0.0.1:5000")).toBe(senderOf("10.0.0.1:5001"));
  expect(senderOf("10.0.0.1:5000")).not.toBe(senderOf("10.0.0.2:5000"));
  expect(senderOf("[::ffff:10.0.0.1]:5000")).toBe("10.0.0.1");
  expect(senderOf("[2001:db8:1:2:3:4:5:6]:1")).toBe(senderOf("[2001:db8:1:2::9]:2"));
  expect(senderOf("[2001:db8:1:2::9]:2")).not.toBe(senderOf("[2001:db8:1:3::9]:2"));
  expect(senderOf("[::1]:80")).toBe("0:0:0:0");
  expect(senderOf("unix:")).toBe("unix");
});
