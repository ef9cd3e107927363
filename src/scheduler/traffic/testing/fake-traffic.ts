// The real Traffic of an agent, on a machine of its own whose listeners never get a connection.

import type { Network } from "../../../io/net/network.ts";
import { AddressTable } from "../address-table.ts";
import { Traffic, type TrafficDependencies } from "../traffic.ts";

const silentNetwork: Network = {
  listen: async ({ port = 0 }) => ({ address: "", port, setSecureContext() {}, async close() {} }),
  connect: () => Promise.reject(new Error("connection refused")),
};

export function fakeTraffic(
  agent: string,
  dependencies: Pick<TrafficDependencies, "store" | "clock" | "log">,
): Traffic {
  const findHost = async () => `${agent}.test`;
  return new Traffic(
    { agent, machine: agent },
    {
      ...dependencies,
      findHost,
      openAddresses: (onReport) =>
        new AddressTable(agent, { ...dependencies, network: silentNetwork, onReport }),
    },
  );
}
