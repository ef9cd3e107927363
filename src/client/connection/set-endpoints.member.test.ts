import { expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { Client } from "../index.ts";
import { FaultyLink } from "../testing/faulty-link.ts";

test.for(["added", "replaced"])(
  "a watch and a read leave a silent member once an endpoint is %s",
  async (change) => {
    await using portal = await Portal.start({ memory: true });
    await using first = await FaultyLink.to(portal.endpoints[0]);
    await using client = new Client(
      { endpoints: first.address, timeoutMs: 60_000 },
      { hasChangingEndpoints: true },
    );
    const events = client.watch("key")[Symbol.asyncIterator]();
    await client.put("key", "before");
    await events.next();

    first.freeze();
    await portal.client.put("key", "after");
    const read = client.get("key");
    const endpoints = [...(change === "added" ? [first.address] : []), ...portal.endpoints];
    client.setEndpoints(endpoints);
    expect(client.endpoints).toEqual(endpoints);
    expect((await read)?.text).toBe("after");
    expect((await events.next()).value?.kv.text).toBe("after");
  },
);
