import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { CallReport, ClientCallListener } from "../client-types.ts";
import { Metadata } from "../metadata.ts";
import { GrpcServer } from "../server/server.ts";
import type { RawUnaryCall } from "../server-types.ts";
import type { MethodConfig, ServiceConfig } from "../service-config/service-config.ts";
import {
  type Answer,
  answerText,
  ask,
  MemoryServices,
  settle,
} from "../testing/memory-services.ts";
import type { Channel } from "./channel.ts";
import { createClient } from "./client.ts";

let services: MemoryServices;
/** The calls that the server has received. */
let calls: RawUnaryCall[];
let messages: string[];

beforeEach(() => {
  services = new MemoryServices();
  calls = [];
  messages = [];
});
afterEach(() => services.close());

const fail =
  (code: StatusCode, pushback?: string): Answer =>
  (call) =>
    call.fail(
      code,
      "no",
      pushback ? new Metadata({ "grpc-retry-pushback-ms": pushback }) : undefined,
    );
const succeed: Answer = (call) => answerText(call, "done");
const hang: Answer = () => {};

function open(config: Partial<MethodConfig>, rest: Partial<ServiceConfig>, ...answers: Answer[]) {
  services.serve("a:1", (call, message) => {
    calls.push(call);
    messages.push(message.toString());
    (answers[calls.length - 1] ?? (answers.at(-1) as Answer))(call, message);
  });
  const serviceConfig = { methodConfig: [{ name: [{}], ...config }], ...rest };
  return services.open(["a:1"], {
    serviceConfig,
    retryBytesPerCallMax: 1_000,
    retryBytesMax: 1_500,
  });
}

const retryPolicy = {
  maxAttempts: 4,
  initialBackoff: "1s",
  maxBackoff: "3s",
  backoffMultiplier: 2,
  retryableStatusCodes: ["UNAVAILABLE"],
} as const;
const hedgingPolicy = {
  maxAttempts: 3,
  hedgingDelay: "0.5s",
  nonFatalStatusCodes: ["UNAVAILABLE"],
} as const;

/** Advances the clock and waits for the resulting traffic to be delivered. */
async function pass(ms: number): Promise<void> {
  await settle();
  services.clock.advance(ms);
  await settle();
}

const attemptHeaders = () => calls.map((call) => call.metadata.get("grpc-previous-rpc-attempts"));

describe("retry", () => {
  it("retries with exponential backoff and sends grpc-previous-rpc-attempts", async () => {
    const channel = open({ retryPolicy }, {}, fail(14), fail(14), fail(14), succeed);
    const reports: CallReport[] = [];
    const answer = ask(channel, { onFinish: (report: CallReport) => reports.push(report) }, "hi");
    await pass(799);
    expect(calls.length).toBe(1);
    await pass(401); // 1 s with 20% jitter
    expect(calls.length).toBe(2);
    await pass(1_599);
    expect(calls.length).toBe(2);
    await pass(801); // 2 s
    expect(calls.length).toBe(3);
    await pass(3_600); // 4 s, capped at 3 s
    expect(await answer).toBe("done");
    expect(attemptHeaders()).toEqual([undefined, "1", "2", "3"]);
    expect(messages).toEqual(["hi", "hi", "hi", "hi"]);
    expect(reports).toMatchObject([{ code: 0, attempts: 4 }]);
    expect(channel.statistics()).toMatchObject({ callsStarted: 1, callsSucceeded: 1 });
  });

  it("gives up after maxAttempts", async () => {
    const channel = open({ retryPolicy }, {}, fail(14));
    const answer = ask(channel);
    for (let i = 0; i < 4; i++) await pass(4_000);
    expect([await answer, calls.length]).toEqual(["UNAVAILABLE", 4]);
  });

  it("does not retry a status that the policy does not list", async () => {
    const channel = open({ retryPolicy }, {}, fail(Status.NOT_FOUND));
    expect([await ask(channel), calls.length]).toEqual(["NOT_FOUND", 1]);
  });

  it("obeys the server's pushback", async () => {
    const channel = open({ retryPolicy }, {}, fail(14, "7000"), fail(14, "-1"));
    const answer = ask(channel);
    await pass(6_999);
    expect(calls.length).toBe(1);
    await pass(1);
    expect([await answer, calls.length]).toEqual(["UNAVAILABLE", 2]);
  });

  it("is throttled after too many failures", async () => {
    const retryThrottling = { maxTokens: 4, tokenRatio: 0.5 };
    const channel = open({ retryPolicy }, { retryThrottling }, fail(14), fail(14), succeed);
    const first = ask(channel);
    await pass(1_200);
    expect([await first, calls.length]).toEqual(["UNAVAILABLE", 2]);
    // A success returns half a token, which is just enough.
    expect(await ask(channel)).toBe("done");
    calls = [];
    const second = ask(channel);
    await pass(1_200);
    expect([await second, calls.length]).toEqual(["UNAVAILABLE", 1]);
  });

  it("ends at the deadline or on cancellation, even between attempts", async () => {
    const channel = open({ retryPolicy }, {}, fail(14));
    const late = ask(channel, { timeoutMs: 500 });
    await pass(600);
    expect(await late).toBe("DEADLINE_EXCEEDED");
    const abort = new AbortController();
    const cancelled = ask(channel, { signal: abort.signal });
    await settle();
    abort.abort();
    expect(await cancelled).toBe("CANCELLED");
    await pass(10_000);
    expect(calls.length).toBe(2);
  });

  it("does not retry a request that exceeds the per-call buffer", async () => {
    const channel = open({ retryPolicy }, {}, fail(14));
    expect(await ask(channel, {}, "x".repeat(1_001))).toBe("UNAVAILABLE");
    expect(calls.length).toBe(1);
  });

  it("limits the retry buffer across all of the channel's calls", async () => {
    const channel = open({ retryPolicy }, {}, fail(14), fail(14), succeed);
    const answers = [ask(channel, {}, "x".repeat(800)), ask(channel, {}, "x".repeat(800))];
    await pass(1_200);
    expect(await Promise.all(answers)).toEqual(["done", "UNAVAILABLE"]);
    // Finished calls have returned their share of the buffer.
    expect(await ask(channel, {}, "x".repeat(800))).toBe("done");
  });

  it("replays all written messages when it retries a request stream", async () => {
    const { client, received } = openUpload("1s");
    const call = client.up();
    const written = ["a", "b", "c"].map((text) => call.write(Buffer.from(text)));
    await settle();
    expect(received).toEqual(["attempt"]);
    // A write between attempts must wait for the next attempt.
    const late = call.write(Buffer.from("d"));
    call.end();
    await pass(1_200);
    await Promise.all([...written, late]);
    expect(Buffer.from(await call.response).toString()).toBe("abcd");
    expect(received).toEqual(["attempt", "attempt"]);
  });

  it("commits a stream that outgrows the retry buffer, and completes it", async () => {
    const { client, received } = openUpload("0.001s");
    received.push("as if one had failed");
    const call = client.up();
    for (let i = 0; i < 50; i++) await call.write(Buffer.alloc(10_000, "x"));
    call.end();
    expect((await call.response).length).toBe(500_000);
  });

  it("commits a call when response headers arrive", async () => {
    const channel = open({ retryPolicy }, {}, (call) => {
      call.sendHeaders(new Metadata({ "x-seen": "1" }));
      call.fail(14, "too late");
    });
    const events = await stream(channel, ["one"]);
    expect(events).toEqual(["headers 1", "end 14"]);
    expect(calls.length).toBe(1);
  });
});

describe("hedging", () => {
  it("starts a second attempt after the hedging delay, and uses the first response", async () => {
    const channel = open({ hedgingPolicy }, {}, hang, succeed);
    const answer = ask(channel);
    await pass(499);
    expect(calls.length).toBe(1);
    await pass(1);
    expect([await answer, calls.length]).toEqual(["done", 2]);
    await settle();
    expect(calls.map((call) => call.cancelled)).toEqual([true, false]);
    await pass(5_000);
    expect(calls.length).toBe(2);
  });

  it("hedges immediately after a non-fatal failure, and ends on a fatal one", async () => {
    const channel = open({ hedgingPolicy }, {}, hang, fail(14), fail(Status.INTERNAL));
    const answer = ask(channel);
    await pass(500);
    await pass(0);
    expect([await answer, calls.length]).toEqual(["INTERNAL", 3]);
    await settle();
    expect(calls[0]?.cancelled).toBe(true);
  });

  it("fails when all attempts have failed", async () => {
    const channel = open({ hedgingPolicy }, {}, fail(14));
    const answer = ask(channel);
    for (let i = 0; i < 3; i++) await pass(0);
    expect([await answer, calls.length]).toEqual(["UNAVAILABLE", 3]);
  });
});

/**
 * Serves a client-streaming method that fails the first call. Later calls get their requests back,
 * concatenated.
 */
function openUpload(initialBackoff: `${number}s`) {
  const received: string[] = [];
  const server = new GrpcServer({}, { clock: services.clock });
  server.addService(UploadDefinition, {
    async up(requests) {
      received.push("attempt");
      if (received.length === 1) throw new StatusError(Status.UNAVAILABLE, "not yet");
      const parts: Uint8Array[] = [];
      for await (const request of requests) parts.push(request);
      return Buffer.concat(parts);
    },
  });
  services.add("up:1", server);
  const policy = { ...retryPolicy, initialBackoff };
  const serviceConfig = { methodConfig: [{ name: [{}], retryPolicy: policy }] };
  const channel = services.open(["up:1"], { serviceConfig, retryBytesPerCallMax: 1_000 });
  return { client: createClient(UploadDefinition, channel), received };
}

const bytesType = {
  encode: (message: Uint8Array) => ({ finish: () => message }),
  decode: (bytes: Uint8Array) => bytes,
  fromPartial: (partial: Uint8Array) => partial,
};

const UploadDefinition = {
  fullName: "t.Upload",
  methods: {
    up: {
      name: "Up",
      requestType: bytesType,
      requestStream: true,
      responseType: bytesType,
      responseStream: false,
    },
  },
} as const;

/** Runs a raw stream, and resolves with the events that its listener received. */
function stream(channel: Channel, requests: readonly string[]): Promise<string[]> {
  const events: string[] = [];
  return new Promise((resolve) => {
    const listener: ClientCallListener = {
      onHeaders: (headers) => events.push(`headers ${headers.get("x-seen")}`),
      onMessage: (message, start, end) => events.push(message.toString("utf8", start, end)),
      onDrain: () => events.push("drain"),
      onEnd(code) {
        events.push(`end ${code}`);
        resolve(events);
      },
    };
    const call = channel.rawStream("/t.T/Ask", listener);
    for (const request of requests) call.write(Buffer.from(request), 0, request.length);
    call.halfClose();
  });
}
