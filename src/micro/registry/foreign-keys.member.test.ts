import { expect, test } from "vitest";
import { Portal } from "../../portal.ts";
import { PortalRegistry } from "./portal-registry.ts";

const service = (name: string) => ({
  name,
  version: "",
  metadata: {},
  endpoints: [],
  nodes: [{ id: name, address: "127.0.0.1:1", metadata: {} }],
});

test("a registry ignores other data and a registry whose prefix is nested in its own", async () => {
  await using portal = await Portal.start({ memory: true });
  await using outer = new PortalRegistry(portal.client, { prefix: "/r/" });
  await using nested = new PortalRegistry(portal.client, { prefix: "/r/shop/" });
  const events = outer.watch()[Symbol.asyncIterator]();
  await outer.listServices();
  await portal.client.put("/r/shop/note", "text");
  await nested.register(service("shop"));
  await nested.register(service("mail"));
  await outer.register(service("own"));
  expect(await outer.listServices()).toEqual(["own"]);
  expect(await outer.getService("shop")).toEqual([]);
  expect((await events.next()).value.service.name).toBe("own");
});
