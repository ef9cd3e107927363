import { expect, it } from "vitest";
import { logTo } from "../../../base/log/text-log.ts";
import { patience } from "../../../base/testing/patience.ts";
import { Client } from "../../../client/index.ts";
import { Portal } from "../../../portal.ts";
import { Config } from "../../config/config.ts";
import { fromKeys } from "../../config/sources.ts";
import { Events } from "../../events/events.ts";
import { PortalTopics } from "./portal-topics.ts";

it("consumers and views continue after the store is replaced by an empty one", async () => {
  await using first = await Portal.start({ memory: true });
  await using client = new Client({ endpoints: first.endpoints });
  for (let i = 0; i < 50; i++) await client.put("config/era", "old");
  const errors: string[] = [];
  const log = logTo({ warn() {}, error: (line) => void errors.push(line) });
  const topics = new PortalTopics(client, { log });
  const events = new Events({ topics });
  const config = await Config.open([fromKeys(client, { prefix: "config/" })]);
  const streams = [events.consume("t"), events.consume("t", { group: "g" })];
  const next = () => Promise.all(streams.map(async (stream) => (await stream.next())?.value));
  await Promise.all(streams.map(({ ready }) => ready));
  await events.publish("t", 1);
  expect(await next()).toEqual([1, 1]);

  const coming = next();
  const { host: listen } = new URL(first.endpoints[0] as string);
  await first.close();
  await using second = await Portal.start({ memory: true, listen });
  await second.client.put("config/era", "new");
  await expect.poll(() => config.get("era"), patience).toBe("new");
  await events.publish("t", 2);
  expect(await coming).toEqual([2, 2]);
  expect(errors.filter((line) => line.includes("rolled back"))).toHaveLength(2);
  await second.close();
  // Closing must succeed without a store.
  for (const one of [...streams, config, topics]) await one.close();
});
