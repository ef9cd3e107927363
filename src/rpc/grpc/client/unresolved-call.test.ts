// Tests calls that start before the channel's resolver has reported a result.

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Status } from "../../../base/status.ts";
import type { CallReport, ClientCallListener } from "../client-types.ts";
import type { ResolverFactory, ResolverListener } from "../resolver/resolver.ts";
import type { ServiceConfig } from "../service-config/service-config.ts";
import { answerText, ask, MemoryServices, settle } from "../testing/memory-services.ts";
import type { ChannelOptions } from "./channel.ts";

let services: MemoryServices;
let listener: ResolverListener;

beforeEach(() => {
  services = new MemoryServices();
});
afterEach(() => services.close());

const list: ResolverFactory = (_target, itsListener) => {
  listener = itsListener;
  return { resolveNow() {}, close() {} };
};
const open = (options: ChannelOptions = {}) =>
  services.open("list:x", { resolvers: { list }, ...options });
const resolve = (methodConfig: ServiceConfig["methodConfig"] = []) =>
  listener.onResolved({ endpoints: [{ address: "a:1" }], serviceConfig: { methodConfig } });

describe("a call that starts before the name is resolved", () => {
  it("uses the timeout from the resolver's service config", async () => {
    services.serve("a:1", () => {});
    const answer = ask(open());
    resolve([{ name: [{}], timeout: "2s" }]);
    await settle();
    services.clock.advance(2_100);
    expect(await answer).toBe("DEADLINE_EXCEEDED");
  });

  it("uses the resolver's retry policy and reports its attempts", async () => {
    let calls = 0;
    services.serve("a:1", (call) => {
      calls++;
      if (calls === 1) call.fail(Status.ABORTED, "not yet");
      else answerText(call, "yes");
    });
    const reports: CallReport[] = [];
    const answer = ask(open(), { onFinish: (report: CallReport) => reports.push(report) });
    const retryPolicy = {
      maxAttempts: 2,
      initialBackoff: "0.01s",
      maxBackoff: "0.01s",
      backoffMultiplier: 1,
      retryableStatusCodes: ["ABORTED"],
    } as const;
    resolve([{ name: [{}], retryPolicy }]);
    await settle();
    services.clock.advance(20);
    expect(await answer).toBe("yes");
    expect(reports).toMatchObject([{ code: 0, attempts: 2 }]);
  });

  it("waits for ready when the resolver's service config says so", async () => {
    const answer = ask(open());
    resolve([{ name: [{}], waitForReady: true }]);
    await settle();
    services.serve("a:1");
    services.clock.advance(2_000);
    expect(await answer).toBe("a:1");
  });

  it("ends on its deadline, on its signal and when the channel closes", async () => {
    const channel = open();
    const late = ask(channel, { timeoutMs: 100 });
    const stop = new AbortController();
    const stopped = ask(channel, { signal: stop.signal });
    const left = ask(channel);
    expect(channel.statistics()).toMatchObject({ callsStarted: 3, callsWaiting: 3 });
    services.clock.advance(200);
    expect(await late).toBe("DEADLINE_EXCEEDED");
    stop.abort();
    expect(await stopped).toBe("CANCELLED");
    expect(await ask(channel, { signal: stop.signal })).toBe("CANCELLED");
    void channel.close();
    expect(await left).toBe("CANCELLED");
    expect(await ask(channel)).toBe("CANCELLED");
    expect(channel.statistics()).toMatchObject({ callsFailed: 5, callsWaiting: 0 });
  });

  it("counts the wait for the resolver against its timeout", async () => {
    services.serve("a:1", () => {});
    const answer = ask(open(), { timeoutMs: 1_000 });
    services.clock.advance(900);
    resolve();
    await settle();
    services.clock.advance(150);
    expect(await answer).toBe("DEADLINE_EXCEEDED");
  });

  it("fails when resolution fails, unless it waits for ready", async () => {
    services.serve("a:1", () => {});
    const channel = open();
    const [hasty, patient] = [ask(channel), ask(channel, { waitForReady: true })];
    listener.onFailed("the registry is away");
    expect(await hasty).toBe("UNAVAILABLE");
    await expect(channel.rawUnary("/t.T/Ask", Buffer.alloc(0))).rejects.toThrow(
      "the registry is away",
    );
    const second = ask(channel, { waitForReady: true });
    expect(channel.statistics().callsWaiting).toBe(2);
    resolve([{ name: [{}], timeout: "2s" }]);
    await settle();
    services.clock.advance(2_100);
    expect(await Promise.all([patient, second])).toEqual([
      "DEADLINE_EXCEEDED",
      "DEADLINE_EXCEEDED",
    ]);
  });

  it("is rejected when too many calls are queued", async () => {
    const channel = open({ pendingCallsMax: 1 });
    const first = ask(channel);
    expect(await ask(channel)).toBe("RESOURCE_EXHAUSTED");
    services.serve("a:1");
    resolve();
    expect(await first).toBe("a:1");
    expect(channel.statistics()).toMatchObject({ callsSucceeded: 1, callsFailed: 1 });
  });

  it("buffers writes and applies backpressure", async () => {
    const events: string[] = [];
    const channel = open({ streamHighWaterBytes: 3 });
    const itsListener: ClientCallListener = {
      onHeaders() {},
      onMessage: (message, start, end) => events.push(message.toString("utf8", start, end)),
      onDrain: () => events.push("drain"),
      onEnd: (code) => events.push(`end ${code}`),
    };
    services.serve("a:1", (call, message) => call.reply(message, 0, message.length));
    const call = channel.rawStream("/t.T/Ask", itsListener);
    expect(call.write(Buffer.from("four"), 0, 4)).toBe(false);
    call.halfClose();
    expect(events).toEqual([]);
    resolve();
    await settle();
    expect(events).toEqual(["drain", "four", "end 0"]);
  });
});

it("starts connecting synchronously when the target is a literal address", async () => {
  services.serve("10.0.0.1:80");
  for (const target of ["10.0.0.1:80", ["10.0.0.1:80"], "ipv4:10.0.0.1:80"]) {
    const channel = services.open(target);
    const answer = ask(channel);
    expect(channel.state).toBe("CONNECTING");
    expect(channel.statistics().subchannels[0]?.state).toBe("CONNECTING");
    expect(await answer).toBe("10.0.0.1:80");
  }
});
