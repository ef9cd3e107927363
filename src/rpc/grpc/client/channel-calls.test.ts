// Tests call options and channel behaviour with a manual clock.

import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import type { CallReport, ChannelState } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import type { ServiceConfig } from "../service-config/service-config.ts";
import { createConnector } from "../subchannel/connector.ts";
import { answerText, ask, MemoryServices, settle } from "../testing/memory-services.ts";
import type { ChannelOptions } from "./channel.ts";

let services: MemoryServices;

beforeEach(() => {
  services = new MemoryServices();
});
afterEach(() => services.close());

describe("call credentials", () => {
  const token = (text: string) => () => new Metadata({ authorization: text });
  const open = (options: ChannelOptions) => {
    services.serve("a:1", (call) => answerText(call, call.metadata.get("authorization") ?? "none"));
    return services.open(["a:1"], options);
  };

  it("are rejected without TLS by default", async () => {
    const channel = open({});
    const call = channel.rawUnary("/t.T/Ask", Buffer.alloc(0), { credentials: token("x") });
    await expect(call).rejects.toThrow("a connection without TLS");
    expect(await ask(channel)).toBe("none");
  });

  it("are invoked for each call, and a call's own override the channel's", async () => {
    let count = 0;
    const credentials = async () => new Metadata({ authorization: `token ${++count}` });
    const channel = open({ allowPlainCredentials: true, credentials });
    expect([await ask(channel), await ask(channel)]).toEqual(["token 1", "token 2"]);
    expect(await ask(channel, { credentials: token("own") })).toBe("own");
  });

  it("fail the call if they throw or time out", async () => {
    const channel = open({ allowPlainCredentials: true });
    const failing = (error: Error) => ({ credentials: () => Promise.reject(error) });
    expect(await ask(channel, failing(new Error("no key")))).toBe("UNAUTHENTICATED");
    const away = new StatusError(Status.UNAVAILABLE, "the issuer is away");
    expect(await ask(channel, failing(away))).toBe("UNAVAILABLE");
    const never = { credentials: () => new Promise<Metadata>(() => {}), timeoutMs: 100 };
    const late = ask(channel, never);
    services.clock.advance(200);
    expect(await late).toBe("DEADLINE_EXCEEDED");
  });
});

describe("onFinish", () => {
  it("reports the status, timing and attempts of a call", async () => {
    const reports: CallReport[] = [];
    const options = { onFinish: (report: CallReport) => reports.push(report) };
    services.serve("a:1", (call, message) => {
      services.clock.advance(40);
      if (message.length === 0) answerText(call, "ok");
      else call.fail(Status.NOT_FOUND, "no such thing", new Metadata({ "x-why": "gone" }));
    });
    const channel = services.open(["a:1"]);
    await channel.waitForReady();
    await ask(channel, options);
    await ask(channel, options, "x");
    expect(reports).toMatchObject([
      {
        code: 0,
        startedMs: 1_700_000_000_000,
        durationMs: 40,
        attempts: 1,
        method: { path: "/t.T/Ask" },
      },
      { code: 5, message: "no such thing", startedMs: 1_700_000_000_040, attempts: 1 },
    ]);
    expect(reports[1]?.trailers.get("x-why")).toBe("gone");
    expect(await ask(services.open(["b:1"]), options)).toBe("UNAVAILABLE");
    expect(reports[2]).toMatchObject({ code: 14, attempts: 0 });
  });
});

describe("service config", () => {
  const open = (methodConfig: ServiceConfig["methodConfig"], options: ChannelOptions = {}) =>
    services.open(["a:1"], {
      serviceConfig: { ...(methodConfig && { methodConfig }) },
      ...options,
    });

  it("sets a timeout, unless the call has a shorter one", async () => {
    services.serve("a:1", () => {});
    const channel = open([{ name: [{ service: "t.T" }], timeout: "2s" }]);
    const [ruled, sooner] = [ask(channel), ask(channel, { timeoutMs: 500 })];
    await settle();
    services.clock.advance(600);
    expect(await sooner).toBe("DEADLINE_EXCEEDED");
    expect(await Promise.race([ruled, settle()])).toBeUndefined();
    services.clock.advance(1_500);
    expect(await ruled).toBe("DEADLINE_EXCEEDED");
  });

  it("lets calls wait for a connection", async () => {
    const channel = open([{ name: [{}], waitForReady: true }]);
    const patient = ask(channel);
    expect(await ask(channel, { waitForReady: false })).toBe("UNAVAILABLE");
    services.serve("a:1");
    services.clock.advance(2_000);
    expect(await patient).toBe("a:1");
  });

  it("limits message sizes", async () => {
    services.serve("a:1", (call) => answerText(call, "x".repeat(100)));
    const channel = open([
      { name: [{}], maxRequestMessageBytes: 10, maxResponseMessageBytes: 1_000 },
    ]);
    expect(await ask(channel, {}, "x".repeat(11))).toBe("RESOURCE_EXHAUSTED");
    expect(await ask(channel, {}, "x".repeat(10))).toBe("x".repeat(100));
    expect(await ask(channel, { maxReceiveMessageBytes: 99 })).toBe("RESOURCE_EXHAUSTED");
  });
});

describe("channel", () => {
  it("cancels calls that wait for a retry or for credentials when it closes", async () => {
    services.serve("a:1", (call) => call.fail(Status.UNAVAILABLE, "not now"));
    const retryPolicy = {
      maxAttempts: 3,
      initialBackoff: "60s",
      maxBackoff: "60s",
      backoffMultiplier: 1,
      retryableStatusCodes: ["UNAVAILABLE"],
    } as const;
    const serviceConfig = { methodConfig: [{ name: [{}], retryPolicy }] };
    const channel = services.open(["a:1"], { serviceConfig });
    const credentials = () => new Promise<Metadata>(() => {});
    const calls = [ask(channel), ask(channel, { credentials })];
    await settle();
    await channel.close();
    expect(await Promise.all(calls)).toEqual(["CANCELLED", "CANCELLED"]);
  });

  it("keeps working when a callback throws", async () => {
    const warnings: Error[] = [];
    const onWarning = (warning: Error) => warnings.push(warning);
    process.on("warning", onWarning);
    services.serve("a:1");
    const onFinish = () => {
      throw new Error("a bug of the user's");
    };
    const channel = services.open(["a:1"], { onStateChange: onFinish });
    expect(await Promise.all([ask(channel, { onFinish }), ask(channel)])).toEqual(["a:1", "a:1"]);
    expect(channel.state).toBe("READY");
    await settle();
    process.off("warning", onWarning);
    expect(warnings.map((warning) => warning.message)).toContain("a bug of the user's");
  });

  it("reports state changes to watchState", async () => {
    const channel = services.open(["a:1"]);
    const seen: ChannelState[] = [channel.state];
    const watching = (async () => {
      while (seen.length < 5) seen.push(await channel.watchState(seen.at(-1) as ChannelState));
    })();
    expect(seen).toEqual(["IDLE"]);
    const ready = channel.waitForReady();
    await settle();
    services.serve("a:1");
    services.clock.advance(1_200);
    await ready;
    await settle();
    await channel.close();
    await settle();
    // A failed channel stays in TRANSIENT_FAILURE until a connection succeeds.
    expect(seen).toEqual(["IDLE", "CONNECTING", "TRANSIENT_FAILURE", "READY", "SHUTDOWN"]);
    await watching;
    await expect(channel.waitForReady()).rejects.toMatchObject({ code: Status.CANCELLED });
  });

  it("stops waiting for ready at the timeout or when the signal aborts", async () => {
    const channel = services.open(["a:1"]);
    const ready = channel.waitForReady({ timeoutMs: 500 });
    const failed = expect(ready).rejects.toThrow("still TRANSIENT_FAILURE: connection error");
    await settle();
    services.clock.advance(500);
    await failed;
    const abort = new AbortController();
    const aborted = channel.waitForReady({ signal: abort.signal });
    const up = expect(aborted).rejects.toMatchObject({ code: Status.CANCELLED });
    abort.abort();
    await up;
  });

  it("becomes idle after 30 minutes without a call, and reconnects for the next call", async () => {
    services.serve("a:1");
    const channel = services.open(["a:1"]);
    expect(await ask(channel)).toBe("a:1");
    services.clock.advance(29 * 60_000);
    expect(channel.state).toBe("READY");
    services.clock.advance(60_000);
    expect(channel.state).toBe("IDLE");
    await settle();
    expect(services.connectionsOf("a:1")).toBe(0);
    expect(await ask(channel)).toBe("a:1");
  });

  it("backs off exponentially from 1 s to 2 minutes", async () => {
    const channel = services.open(["a:1"], {}, { random: () => 0.5 });
    void channel.waitForReady().catch(() => undefined);
    const delays: number[] = [];
    await settle();
    for (let i = 1; i <= 13; i++) {
      let delayMs = 0;
      while (services.connects.length === i) {
        services.clock.advance(100);
        delayMs += 100;
      }
      delays.push(delayMs / 1_000);
      await settle();
    }
    expect(delays.slice(0, 4)).toEqual([1, 1.6, 2.6, 4.1]);
    expect(delays.slice(-2)).toEqual([120, 120]);
  });

  it("counts calls in its statistics", async () => {
    services.serve("a:1", (call, message) => {
      if (message.length === 0) answerText(call, "ok");
    });
    const channel = services.open(["a:1", "b:1"], { balancer: "round_robin" });
    expect(channel.statistics().lastCallStartedMs).toBeUndefined();
    services.clock.advance(7_000);
    await ask(channel);
    const hanging = ask(channel, { timeoutMs: 1_000 }, "hang");
    await settle();
    const [a, b] = channel.statistics().subchannels;
    expect(a).toMatchObject({ address: "a:1", state: "READY", callsStarted: 2, activeCalls: 1 });
    expect(b?.state).toBe("TRANSIENT_FAILURE");
    expect(b?.lastError).toContain("cannot connect to b:1");
    services.clock.advance(1_000);
    await hanging;
    expect(channel.statistics()).toMatchObject({
      target: "a:1,b:1",
      state: "READY",
      callsStarted: 2,
      callsSucceeded: 1,
      callsFailed: 1,
      callsWaiting: 0,
      lastCallStartedMs: 1_700_000_007_000,
    });
  });
});

it("opens a new connection when one runs out of stream ids", async () => {
  services.serve("a:1");
  const sessions: { draining: boolean }[] = [];
  const connect = createConnector({}, undefined, () => services);
  const channel = services.open(
    ["a:1"],
    {},
    {
      async connector(...args) {
        const session = await connect(...args);
        sessions.push(session as unknown as { draining: boolean });
        return session;
      },
    },
  );
  const long = ask(channel);
  await long;
  (sessions[0] as { draining: boolean }).draining = true;
  expect(await ask(channel)).toBe("a:1");
  expect(sessions.length).toBe(2);
});
