import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { Status } from "../../base/status.ts";
import { Client } from "../../client/client.ts";
import { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { RawUnaryHandler } from "../../rpc/grpc/server-types.ts";
import { InFlight } from "../api/limits/in-flight.ts";
import type { ServerConfig } from "../config/server-config.ts";
import { ClientListeners } from "./client-listeners.ts";
import { GatedServices } from "./gated-services.ts";
import type { MemberServices } from "./member-services.ts";

const config = { maxConcurrentStreams: 10 } as ServerConfig;
const noLimits = {
  calls: 0,
  clientCalls: 0,
  bytes: 0,
  clientBytes: 0,
  watchers: 0,
  clientWatchers: 0,
};
const answer: RawUnaryHandler = (call) => call.reply(Buffer.alloc(0), 0, 0);

function startMember() {
  const gated = new GatedServices(config);
  const listeners = new ClientListeners(config, gated, undefined, silentLogger);
  const client = new Client({}, { local: listeners.local.connect() });
  onTestFinished(() => client.close());
  const serve = (put: RawUnaryHandler) => {
    const admission = new InFlight(noLimits);
    const grpc = new GrpcServer({ admission });
    grpc.addRawUnary("/etcdserverpb.KV/Put", put);
    gated.services = { grpc, endStreams() {}, async closeTracing() {} } as MemberServices;
    gated.gate.onComplete();
    return admission;
  };
  return { client, listeners, serve };
}

test.each(["while it waits", "by the call itself"])(
  "a repair that is started %s leaves a write in doubt",
  async (when) => {
    const { client, listeners, serve } = startMember();
    const suspend = () => listeners.suspend();
    const inFlight = serve(when === "while it waits" ? () => void setImmediate(suspend) : suspend);
    await expect(client.put("k", "1")).rejects.toMatchObject({
      code: Status.UNAVAILABLE,
      notExecuted: false,
    });
    expect(inFlight.calls).toBe(0);
  },
);

test("a write waits for the end of a repair, and counts toward the limits of the new services", async () => {
  const { client, listeners, serve } = startMember();
  serve(answer);
  await client.put("k", "1");
  listeners.suspend();
  const put = client.put("k", "2");
  await new Promise(setImmediate);
  const counts: number[] = [];
  const inFlight: InFlight = serve((...request) => {
    counts.push(inFlight.calls);
    answer(...request);
  });
  await put;
  expect(counts).toEqual([1]);
});

test("a call from inside the member runs after the current one has returned", async () => {
  const { client, serve } = startMember();
  const steps: string[] = [];
  let inner: Promise<unknown> | undefined;
  serve((...request) => {
    if (steps.push("enter") === 1) inner = client.put("log", "line");
    answer(...request);
    steps.push("leave");
  });
  await client.put("k", "1");
  await inner;
  expect(steps).toEqual(["enter", "leave", "enter", "leave"]);
});
