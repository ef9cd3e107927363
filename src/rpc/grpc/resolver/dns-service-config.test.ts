import { createSocket } from "node:dgram";
import { once } from "node:events";
import { hostname } from "node:os";
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest";
import { patience } from "../../../base/testing/patience.ts";
import { createTextRecords } from "../../../io/dns/txt-records.ts";
import type { ChannelOptions } from "../client/channel.ts";
import type { ServiceConfig } from "../service-config/service-config.ts";
import { ask, MemoryServices } from "../testing/memory-services.ts";
import { chooseServiceConfig } from "./dns-service-config.ts";

let services: MemoryServices;
const closers: (() => void)[] = [];

beforeEach(() => {
  services = new MemoryServices();
});
afterEach(async () => {
  await services.close();
  for (const close of closers.splice(0)) close();
});

/** Starts a DNS server that serves only TXT records. It answers NXDOMAIN for any other name. */
async function serveTexts(texts: Record<string, string>) {
  const socket = createSocket("udp4");
  socket.on("message", (query, { port, address }) => {
    const labels: string[] = [];
    let at = 12;
    for (let length = query[at] ?? 0; length > 0; length = query[at] ?? 0) {
      labels.push(query.toString("latin1", at + 1, at + 1 + length));
      at += 1 + length;
    }
    const text = texts[labels.join(".")];
    const header = Buffer.from(query.subarray(0, 12));
    header.writeUInt16BE(text === undefined ? 0x8183 : 0x8180, 2);
    header.writeUInt16BE(text === undefined ? 0 : 1, 6);
    header.fill(0, 8);
    const question = query.subarray(12, at + 5);
    const answer = text === undefined ? [] : [textRecord(text)];
    socket.send(Buffer.concat([header, question, ...answer]), port, address);
  });
  socket.bind(0, "127.0.0.1");
  await once(socket, "listening");
  closers.push(() => socket.close());
  return createTextRecords([`127.0.0.1:${socket.address().port}`]);
}

/** Encodes a TXT record for the queried name, split into strings of at most 255 bytes. */
function textRecord(text: string): Buffer {
  const strings = text.match(/.{1,255}/gs) ?? [""];
  const data = Buffer.concat(strings.map((one) => Buffer.from([one.length, ...Buffer.from(one)])));
  const head = Buffer.from([
    0xc0,
    12,
    0,
    16,
    0,
    1,
    0,
    0,
    0,
    60,
    data.length >> 8,
    data.length & 255,
  ]);
  return Buffer.concat([head, data]);
}

const retrying: ServiceConfig = {
  methodConfig: [
    {
      name: [{ service: "a.Service.With.A.Name.That.Makes.The.Record.Longer.Than.One.Piece" }, {}],
      retryPolicy: {
        maxAttempts: 2,
        initialBackoff: "0.001s",
        maxBackoff: "0.001s",
        backoffMultiplier: 1,
        retryableStatusCodes: ["UNAVAILABLE"],
      },
    },
  ],
};
const choices = [
  { clientLanguage: ["go", "java"], serviceConfig: {} },
  { percentage: 0, serviceConfig: {} },
  { clientHostName: ["elsewhere"], serviceConfig: {} },
  { clientLanguage: ["node"], clientHostName: [hostname()], serviceConfig: retrying },
  { serviceConfig: {} },
];

/**
 * Calls "shop", whose server fails the first attempt. Resolves with the result and the number of
 * attempts.
 */
async function callShop(record: string | undefined, options: ChannelOptions) {
  const texts = record === undefined ? {} : { "_grpc_config.shop": record };
  const textRecords = await serveTexts(texts);
  let calls = 0;
  services.serve("10.0.0.1:80", (call) => {
    calls++;
    if (calls === 1) call.fail(14, "not yet");
    else call.reply(Buffer.from("yes"), 0, 3);
  });
  const hostNames = {
    addressesOf: async () => ["10.0.0.1"],
    namesOf: () => Promise.reject(new Error("not asked for")),
  };
  const channel = services.open("shop:80", options, { hostNames, textRecords });
  const answer = ask(channel);
  await vi.waitFor(() => expect(calls).toBeGreaterThan(0), patience);
  let isOver = false;
  void answer.then(() => {
    isOver = true;
  });
  await vi.waitFor(() => {
    services.clock.advance(10);
    expect(isOver).toBe(true);
  }, patience);
  return { answer: await answer, calls, channel };
}

describe("service config from DNS", () => {
  const record = `grpc_config=${JSON.stringify(choices)}`;
  const none = { serviceConfig: { methodConfig: [] } };

  it("replaces the channel's config when dns.serviceConfig is set", async () => {
    expect(record.length).toBeGreaterThan(255);
    const dns = { serviceConfig: true };
    expect(await callShop(record, { dns, ...none })).toMatchObject({ answer: "yes", calls: 2 });
  });

  it("is ignored by default", async () => {
    expect(await callShop(record, none)).toMatchObject({ answer: "UNAVAILABLE", calls: 1 });
  });

  it("leaves the channel's config in effect if there is no record", async () => {
    const options = { dns: { serviceConfig: true }, serviceConfig: retrying };
    expect(await callShop(undefined, options)).toMatchObject({ answer: "yes", calls: 2 });
  });

  it("reports an invalid record, and still uses the addresses", async () => {
    const options = { dns: { serviceConfig: true }, serviceConfig: retrying };
    const { answer, channel } = await callShop("grpc_config={", options);
    expect(answer).toBe("yes");
    expect(channel.statistics().resolutionError).toContain("TXT record: it is not a JSON array");
  });
});

describe("service config choices", () => {
  const choose = (list: unknown, percentile = 50) =>
    chooseServiceConfig(["v=spf1", `grpc_config=${JSON.stringify(list)}`], {
      hostName: "h1",
      percentile,
    });

  it("selects the first choice that matches", () => {
    const canary = { serviceConfig: { a: 1 }, percentage: 10 };
    const list = [canary, { serviceConfig: { b: 1 }, clientHostName: ["h1"] }];
    expect(choose(list, 9.9)).toEqual({ a: 1 });
    expect(choose(list, 10)).toEqual({ b: 1 });
    expect(choose([canary])).toBeUndefined();
    expect(choose([])).toBeUndefined();
    expect(chooseServiceConfig(["v=spf1"], { hostName: "", percentile: 0 })).toBeUndefined();
  });

  it("validates every choice, including those that do not match", () => {
    expect(() => choose([{ serviceConfig: {}, percentage: 101 }])).toThrow("percentage is 101");
    expect(() => choose([{ percentage: 1 }])).toThrow("choice 1.serviceConfig is missing");
    expect(() => choose([{ serviceConfig: {}, clientLanguage: "go" }])).toThrow("must be a list");
    expect(() => choose({})).toThrow("not a JSON array");
  });
});
