import { expect, test, vi } from "vitest";
import { z } from "zod";
import { Status, StatusError } from "../../base/status.ts";
import { patience } from "../../base/testing/patience.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { MemoryAuth } from "../auth/memory-auth.ts";
import { requireAccount } from "../auth/require-account.ts";
import { MemoryBroker } from "../broker/memory-broker.ts";
import { createClient } from "../client/create-client.ts";
import { NetworkClient } from "../client/network-client.ts";
import { defineService } from "../contract/contract.ts";
import { Service, type ServiceOptions } from "../service/service.ts";
import { Debug } from "./debug.ts";
import { debugContract } from "./debug-contract.ts";

const greeter = defineService("greeter", {
  hello: { request: z.string(), response: z.string() },
});

async function setUp(options: ServiceOptions) {
  const hello = (name: string) => {
    if (name === "nobody") throw new StatusError(Status.NOT_FOUND, "who?");
    if (name === "all") throw new Error("a secret of the service");
    return `Hello ${name}`;
  };
  const service = new Service(greeter, { hello }, { propagateMs: 1, ...options });
  await service.start();
  const client = new NetworkClient({});
  const { address } = service;
  const close = async () => {
    await client.close();
    await service.stop();
  };
  const debug = createClient(debugContract, client);
  return { greeter: createClient(greeter, client), debug, service, address, close };
}

test("reports a service's statistics, recent calls and log", async () => {
  const written: string[] = [];
  const broker = new MemoryBroker();
  const debug = new Debug({ spansMax: 3, write: (line) => written.push(line) });
  const fixture = await setUp({ debug, broker });
  const { address } = fixture;
  const traceparent = `00-${"a".repeat(32)}-${"b".repeat(16)}-01`;
  await fixture.greeter.hello("Ann", { address });
  await fixture.greeter.hello("Bob", { address, headers: { traceparent } });
  await fixture.greeter.hello("nobody", { address }).catch(() => undefined);
  await fixture.greeter.hello("all", { address }).catch(() => undefined);

  const stats = await fixture.debug.stats(undefined, { address });
  expect(stats).toMatchObject({ requests: 4, errors: 2, running: 0 });
  expect(stats.memoryBytes).toBeGreaterThan(stats.heapBytes / 2);
  expect(stats.gcSeconds).toBeGreaterThanOrEqual(0);

  const calls = await fixture.debug.trace({}, { address });
  expect(calls.map(({ name, code }) => `${name} ${code}`)).toEqual([
    "greeter/hello OK",
    "greeter/hello NOT_FOUND",
    "greeter/hello INTERNAL",
  ]);
  expect(calls[0]).toMatchObject({ traceId: "a".repeat(32), parentId: "b".repeat(16) });
  expect(await fixture.debug.trace({ count: 1 }, { address })).toEqual(calls.slice(2));

  debug.log.info("the menu has changed", { dishes: 12 });
  const lines: string[] = [];
  for await (const line of fixture.debug.log({}, { address })) lines.push(line);
  expect(lines.map((line) => line.split("\t")[3])).toEqual([
    "serving",
    "a handler failed",
    "the menu has changed",
  ]);
  expect(written.join("")).toBe(`${lines.join("\n")}\n`);
  await fixture.close();
});

test("filters the log by age and count, and follows new lines", async () => {
  const clock = new ManualClock();
  const debug = new Debug({ linesMax: 3 }, { clock });
  const texts = async (request: { count: number; sinceMs?: number }) => {
    const lines: string[] = [];
    const { signal } = new AbortController();
    for await (const line of debug.readLog({ follow: false, ...request }, { signal })) {
      lines.push(line.split("\t")[3] ?? line);
    }
    return lines;
  };
  for (const text of ["a", "b", "c", "d"]) {
    debug.log.info(text);
    clock.advance(1_000);
  }
  expect(await texts({ count: 100 })).toEqual(["b", "c", "d"]);
  expect(await texts({ count: 2 })).toEqual(["c", "d"]);
  expect(await texts({ count: 100, sinceMs: 1_500 })).toEqual(["d"]);
  expect(await texts({ count: 100, sinceMs: 10 })).toEqual([]);

  const reader = new AbortController();
  const following = debug.readLog({ count: 1, follow: true }, reader);
  const next = async () => (await following.next()).value?.split("\t").at(-1);
  expect(await next()).toBe("d");
  const coming = next();
  debug.log.info("e");
  expect(await coming).toBe("e");
  for (const text of ["f", "g", "h", "i", "j"]) debug.log.info(text);
  expect(await next()).toBe("... 2 lines skipped");
  expect(await next()).toBe("h");
  debug.log.info("x".repeat(10_000));
  for (let i = 0; i < 2; i++) await next();
  expect((await next())?.length).toBeLessThan(5_000);
  const last = following.next();
  reader.abort();
  expect((await last).done).toBe(true);
});

test("does not delay shutdown for a log follower that has left", async () => {
  // The drain timeout is longer than the test's timeout.
  const fixture = await setUp({ debug: new Debug(), drainMs: 3_600_000 });
  const { address } = fixture;
  for await (const line of fixture.debug.log({ follow: true }, { address })) {
    expect(line).toContain("serving");
    break;
  }
  await fixture.close();
});

test("exposes debug data only if enabled, and only to authorized callers", async () => {
  const silent = await setUp({});
  const asking = silent.debug.stats(undefined, { address: silent.address });
  await expect(asking).rejects.toMatchObject({ code: Status.UNIMPLEMENTED });
  await silent.close();

  const auth = new MemoryAuth({ key: "a key of at least thirty-two bytes" });
  await auth.setRule({ id: "greeted", scope: null, service: "greeter" });
  await auth.setRule({ id: "operators", scope: "operator", service: "debug" });
  const guarded = await setUp({ debug: new Debug(), middleware: [requireAccount({ auth })] });
  const { address } = guarded;
  expect(await guarded.greeter.hello("Ann", { address })).toBe("Hello Ann");
  const refused = guarded.debug.trace({}, { address });
  await expect(refused).rejects.toMatchObject({ code: Status.UNAUTHENTICATED });
  const { id, secret } = await auth.generate("olga", { scopes: ["operator"] });
  const { accessToken } = await auth.token({ id, secret });
  const headers = { authorization: `Bearer ${accessToken}` };
  await guarded.greeter.hello("Olga", { address, headers });
  await vi.waitFor(async () => {
    const calls = await guarded.debug.trace({}, { address, headers });
    expect(calls.map(({ account }) => account)).toEqual([undefined, "olga"]);
    expect(JSON.stringify(calls)).not.toContain(accessToken);
  }, patience);
  await guarded.close();
});
