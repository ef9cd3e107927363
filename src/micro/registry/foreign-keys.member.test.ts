import { expect, test } from "vitest";
import { patience } from "../../base/testing/patience.ts";
import { channelResolvers, KeptKeys, registerEndpoint } from "../../client/index.ts";
import { Portal } from "../../portal.ts";
import { Channel } from "../../rpc/grpc/client/channel.ts";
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

test("a resolver ignores the endpoints of a service whose name extends its own", async () => {
  await using portal = await Portal.start({ memory: true });
  await using keys = new KeptKeys(portal.client);
  await using other = await Portal.start({ memory: true });
  const addressOf = ({ endpoints }: Portal) => new URL(String(endpoints[0])).host;
  await registerEndpoint(keys, "shop/orders", { address: addressOf(other) });
  await registerEndpoint(keys, "shop", { address: addressOf(portal) });
  await using channel = new Channel("portal:///shop", {
    resolvers: channelResolvers(portal.client),
  });
  channel.connect();
  const addresses = () => channel.statistics().subchannels.map(({ address }) => address);
  await expect.poll(addresses, patience).toEqual([addressOf(portal)]);
});
