import { afterEach, expect, it, vi } from "vitest";
import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { TestAuthority } from "../../store/config/testing/test-authority.ts";
import { MemoryRegistry, MemoryServices } from "../registry/memory-registry.ts";
import type { BrokerEvent } from "./broker.ts";
import { serviceOf } from "./direct-sender.ts";
import { HttpBroker, type HttpBrokerOptions } from "./http-broker.ts";

const message = (text: string) => ({ headers: {}, body: Buffer.from(text) });
const textOf = (event: BrokerEvent) => Buffer.from(event.body).toString();

let services = new MemoryServices();
let brokers: HttpBroker[] = [];
afterEach(async () => {
  await Promise.all(brokers.map((broker) => broker.close()));
  brokers = [];
  services = new MemoryServices();
});

function open(options: HttpBrokerOptions = {}, log?: Logger): HttpBroker {
  const registry = new MemoryRegistry({ services });
  const broker = new HttpBroker(options, { registry, ...(log && { log }) });
  brokers.push(broker);
  return broker;
}

/** Registers a subscriber that is not running, as if it had crashed. */
async function registerDead(queue?: string): Promise<void> {
  const metadata = queue === undefined ? {} : { queue };
  const nodes = [{ id: `dead-${queue}`, address: "127.0.0.1:1", metadata }];
  const record = { name: serviceOf("a"), version: "1", metadata: {}, endpoints: [], nodes };
  await new MemoryRegistry({ services }).register(record);
}

it("skips dead subscribers", async () => {
  await registerDead();
  await registerDead("q");
  const broker = open();
  await expect(broker.publish("a", message("0"))).rejects.toMatchObject({ code: 14 });
  const seen: string[] = [];
  await broker.subscribe("a", (event) => void seen.push(textOf(event)), { queue: "q" });
  for (const text of ["1", "2", "3"]) await broker.publish("a", message(text));
  await vi.waitFor(() => expect(seen).toEqual(["1", "2", "3"]), patience);
});

it("forwards buffered messages to the queue group when a subscriber closes", async () => {
  let finish = () => {};
  const seen: string[] = [];
  const first = await open().subscribe(
    "a",
    async (event) => {
      seen.push(textOf(event));
      await new Promise<void>((resolve) => {
        finish = resolve;
      });
    },
    { queue: "q" },
  );
  const publisher = open();
  for (const text of ["1", "2", "3"]) await publisher.publish("a", message(text));
  const later: string[] = [];
  await open().subscribe("a", (event) => void later.push(textOf(event)), { queue: "q" });
  const closing = first.close();
  finish();
  await closing;
  await vi.waitFor(() => expect(later).toEqual(["2", "3"]), patience);
  expect(seen).toEqual(["1"]);
});

it("rejects a publish when the subscriber's buffer is full", async () => {
  let finish = () => {};
  const held = new Promise<void>((resolve) => {
    finish = resolve;
  });
  // Closing loses the buffered messages, which would log a warning.
  const broker = open({}, silentLogger);
  await broker.subscribe("a", () => held, { queue: "q" });
  const sent = await Promise.allSettled(
    Array.from({ length: 1_010 }, (_, i) => broker.publish("a", message(String(i)))),
  );
  expect(sent.filter(({ status }) => status === "rejected")).toHaveLength(10);
  finish();
});

it("warns in the subscriber's process when a slow subscriber loses messages", async () => {
  let finish = () => {};
  const held = new Promise<void>((resolve) => {
    finish = resolve;
  });
  const broker = open();
  await broker.subscribe("a", () => held);
  const warn = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  try {
    await Promise.all(Array.from({ length: 1_010 }, () => broker.publish("a", message("news"))));
    expect(warn).toHaveBeenCalledWith(
      expect.stringMatching(
        /Lost 1 message\(s\) of topic a: The subscriber has 1000 messages waiting/,
      ),
    );
  } finally {
    warn.mockRestore();
    finish();
  }
});

it("with TLS, accepts messages only from publishers that use TLS", async () => {
  const authority = await TestAuthority.create("authority");
  const { cert, key } = await authority.issue("broker", ["127.0.0.1"]);
  const tls = { cert, key, ca: authority.cert };
  const seen: string[] = [];
  await open({ tls }).subscribe("a", (event) => void seen.push(textOf(event)), { queue: "q" });
  await expect(open({ timeoutMs: 300 }).publish("a", message("plain"))).rejects.toMatchObject({
    code: 14,
  });
  await open({ tls }).publish("a", message("secret"));
  await vi.waitFor(() => expect(seen).toEqual(["secret"]), patience);
});
