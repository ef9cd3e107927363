import fc from "fast-check";
import { expect, test } from "vitest";
import type { Http2Session } from "../../../rpc/http2/types.ts";
import { type ClientAccount, InFlight } from "./in-flight.ts";

const none = { calls: 0, clientCalls: 0, bytes: 0, clientBytes: 0, watchers: 0, clientWatchers: 0 };

function accountOf(all: InFlight, remoteAddress: string): ClientAccount {
  return all.accountOf({ remoteAddress } as Http2Session) as ClientAccount;
}

test("connections from one host count as one client", () => {
  const all = new InFlight({ ...none, clientCalls: 2 });
  const one = accountOf(all, "10.0.0.1:1000");
  expect(accountOf(all, "10.0.0.1:2000")).toBe(one);
  expect(accountOf(all, "[fd00::1]:1")).toBe(accountOf(all, "[fd00::1]:2"));
  expect([one.enter(), one.enter()]).toEqual([undefined, undefined]);
  expect(one.enter()).toBe(
    "portal: limit reached: this client has 2 calls in flight (see --limit-client-calls)",
  );
  expect(accountOf(all, "10.0.0.2:1").enter()).toBeUndefined();
  one.leave(0);
  expect(one.enter()).toBeUndefined();
});

test("each limit's error names its flag", () => {
  const of = (limits: object): ClientAccount =>
    accountOf(new InFlight({ ...none, ...limits }), "a:1");
  const calls = of({ calls: 1 });
  calls.enter();
  expect(calls.enter()).toContain("--limit-calls)");
  expect(of({ clientBytes: 9 }).receive(10)).toContain("--limit-client-bytes)");
  expect(of({ bytes: 9 }).receive(10)).toContain("--limit-bytes)");
  const watching = of({ clientWatchers: 1 });
  watching.addWatcher();
  expect(watching.addWatcher()).toContain("--limit-client-watchers)");
  const watchers = of({ watchers: 1 });
  watchers.addWatcher();
  expect(watchers.addWatcher()).toContain("--limit-watchers)");
});

test("the totals match what is in flight and never exceed a limit", () => {
  const limits = {
    calls: 7,
    clientCalls: 4,
    bytes: 60,
    clientBytes: 40,
    watchers: 5,
    clientWatchers: 3,
  };
  const step = fc.record({
    client: fc.constantFrom("a:1", "b:1", "c:1"),
    what: fc.constantFrom("call", "end", "watch", "unwatch"),
    bytes: fc.nat(30),
  });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 80 }), (steps) => {
      const all = new InFlight(limits);
      const open = new Map<string, number[]>();
      const watching = new Map<string, number>();
      for (const { client, what, bytes } of steps) {
        const account = accountOf(all, client);
        const own = open.get(client) ?? [];
        const watchers = watching.get(client) ?? 0;
        open.set(client, own);
        if (what === "call" && account.enter() === undefined) {
          if (account.receive(bytes) === undefined) own.push(bytes);
          else account.leave(0);
        } else if (what === "end" && own.length > 0) {
          account.leave(own.pop() as number);
        } else if (what === "watch" && account.addWatcher() === undefined) {
          watching.set(client, watchers + 1);
        } else if (what === "unwatch" && watchers > 0) {
          account.removeWatchers(1);
          watching.set(client, watchers - 1);
        }
        const calls = [...open.values()].flat();
        expect(all.calls).toBe(calls.length);
        expect(all.bytes).toBe(calls.reduce((sum, one) => sum + one, 0));
        expect(all.watchers).toBe([...watching.values()].reduce((sum, one) => sum + one, 0));
        expect(all.calls).toBeLessThanOrEqual(limits.calls);
        expect(all.bytes).toBeLessThanOrEqual(limits.bytes);
        expect(all.watchers).toBeLessThanOrEqual(limits.watchers);
      }
    }),
    { seed: 3, numRuns: 300 },
  );
});
