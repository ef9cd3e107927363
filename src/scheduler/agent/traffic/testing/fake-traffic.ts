// The real Traffic of an agent, on a machine of its own whose listeners never get a connection.

import type { Network } from "../../../../io/net/network.ts";
import { AddressTable, type Route } from "../../forwarder/address-table.ts";
import { Traffic, type TrafficDependencies } from "../traffic.ts";

const silentNetwork: Network = {
  listen: async ({ port = 0 }) => ({ address: "", port, setSecureContext() {}, async close() {} }),
  connect: () => Promise.reject(new Error("connection refused")),
};

export function fakeTraffic(
  agent: string,
  dependencies: Pick<TrafficDependencies, "store" | "clock" | "log">,
  onRoutes?: (routes: readonly Route[]) => void,
): Traffic {
  const findHost = async () => `${agent}.test`;
  return new Traffic(
    { agent, machine: agent },
    {
      ...dependencies,
      findHost,
      openAddresses: (onReport) => {
        const table = new AddressTable(agent, {
          ...dependencies,
          network: silentNetwork,
          onReport,
        });
        const update = (routes: readonly Route[]) => {
          onRoutes?.(routes);
          table.update(routes);
        };
        return { update, close: () => table.close() };
      },
    },
  );
}
