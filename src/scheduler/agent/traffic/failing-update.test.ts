// Tests that a generation that never becomes ready does not change how the previous one is reached.
import { expect, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import type { Network } from "../../../io/net/network.ts";
import { SteppedClock } from "../../../io/testing/stepped-clock.ts";
import type { EndpointRecord } from "../../shared/model/endpoint-records.ts";
import { AddressTable, type Route } from "../forwarder/address-table.ts";
import { ServedDomains } from "../forwarder/served-domains.ts";

function route(
  generation: number,
  state: EndpointRecord["state"],
  more: Partial<EndpointRecord>,
): Route {
  const record = {
    generation,
    fencingToken: generation,
    state,
    machine: "",
    host: "",
    keys: [],
    ...more,
  };
  return { id: `web/${generation}`, agent: "one", worker: "web", record, modRevision: 1 };
}

test("the host of a stable address changes only once the new generation is ready", async () => {
  const clock = new SteppedClock();
  const network = { listen: async () => ({ async close() {} }) } as unknown as Network;
  let open: string[] | undefined;
  const table = new AddressTable("", {
    ...{ clock, network, log: silentLogger },
    onReport: (_, report) => {
      open = report?.addresses.map(({ address }) => address);
    },
  });
  const next = { expose: { host: "127.0.0.1", port: 80 } };
  table.update([
    route(1, "ready", { expose: { host: "0.0.0.0", port: 80 } }),
    route(2, "unready", next),
  ]);
  await clock.advance(100);
  expect(open).toEqual(["0.0.0.0:80"]);
  table.update([route(2, "ready", next)]);
  await clock.advance(100);
  expect(open).toEqual(["127.0.0.1:80"]);
});

test("a domain loses TLS only once the new generation is ready", () => {
  const domains = new ServedDomains();
  const next = { site: { domains: ["http://a.test"] } };
  domains.update([route(1, "ready", { site: { domains: ["a.test"] } }), route(2, "unready", next)]);
  expect(domains.byHost.get("a.test")?.scheme).toBe("https");
  domains.update([route(2, "ready", next)]);
  expect(domains.byHost.get("a.test")?.scheme).toBe("http");
});
