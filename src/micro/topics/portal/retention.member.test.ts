// Runs against etcd if PORTAL_TEST_STORE is set to its endpoint.

import { expect, it, vi } from "vitest";
import { logTo } from "../../../base/log/text-log.ts";
import { Client } from "../../../client/index.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { Portal } from "../../../portal.ts";
import { Events } from "../../events/events.ts";
import { PortalTopics } from "./portal-topics.ts";
import { Retention } from "./retention.ts";

it("attaches a lease to messages published without one and delivers them once", async () => {
  const { PORTAL_TEST_STORE: given } = process.env;
  const portal = given ? undefined : await Portal.start({ memory: true });
  const client = new Client({ endpoints: portal?.endpoints ?? [given as string] });
  const topics = new PortalTopics(client, { messagesMax: 10 });
  const events = new Events({ topics });
  const topic = `orders ${process.pid}`;
  const alone = events.consume(topic);
  const shared = events.consume(topic, { group: "g" });
  await Promise.all([alone.ready, shared.ready]);
  const log = `/micro/topics/${encodeURIComponent(topic)}/log/`;
  const headers = JSON.stringify({ "content-type": "application/json" });
  // This key comes from a publisher whose clock is years ahead.
  await client.put(`${log}09999999999999-0123456789abcdef`, `${headers}\n"old"`);
  await events.publish(topic, "new");
  await events.publish(topic, "newer");
  for (const stream of [alone, shared]) {
    for (const value of ["old", "new", "newer"]) {
      const event = await stream.next();
      expect(event?.value).toBe(value);
      await event?.ack();
    }
  }
  const { kvs } = await client.getAll({ prefix: log });
  expect(kvs.map(({ lease, version }) => [lease === 0n, version])).toEqual([
    [false, 1],
    [false, 1],
    [false, 2],
  ]);
  await Promise.all([alone.close(), shared.close()]);
  await topics.close();
  await client.close();
  await portal?.close();
});

it("deletes only the excess when two trims race, and logs the group that loses messages", async () => {
  await using portal = await Portal.start({ memory: true });
  await using client = new Client({ endpoints: portal.endpoints });
  const lines: string[] = [];
  const log = logTo({ warn() {}, error: (line) => void lines.push(line) });
  await using topics = new PortalTopics(client);
  const events = new Events({ topics });
  await events.consume("t", { group: "away" }).close();
  await using busy = events.consume("t", { group: "busy", from: "beginning" });
  for (let i = 0; i < 20; i++) {
    await events.publish("t", i);
    await (await busy.next())?.ack();
  }
  const keys = client.namespace("/micro/topics/");
  const trim = () =>
    new Retention(
      { messagesMax: 10, ageMsMax: 60_000 },
      { client: keys, clock: systemClock, log },
    ).trim("t");
  // Run the second trim between the first one's count and its delete.
  const count = keys.kv.count.bind(keys.kv);
  vi.spyOn(keys.kv, "count").mockImplementationOnce((...given) => count(...given).finally(trim));
  await trim();
  expect(await events.read("t")).toHaveLength(10);
  expect(lines).toEqual([expect.stringContaining("group='away' count=10")]);
});
