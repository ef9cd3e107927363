// `gateway start`: a plain TCP forwarder to the members of a cluster, with etcd's flags.

import { systemHostNames } from "../../io/dns/host-names.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { boolean, duration, list, text } from "../../store/config/flags/flag.ts";
import type { GatewayEndpoint } from "../../store/proxy/endpoint-picker.ts";
import { addressOf, TcpGateway } from "../../store/proxy/tcp-gateway.ts";
import { addressOfFlag, discover, parseListenAddress, runProxyCommand } from "./proxy-command.ts";
import type { ServerEnd, ServerIo } from "./server-command.ts";

const flags = {
  "listen-addr": text("127.0.0.1:23790", "Address to listen on."),
  endpoints: list("127.0.0.1:2379", "Addresses of the members, comma-separated."),
  "discovery-srv": text("", "Domain whose SRV records name the members."),
  "discovery-srv-name": text("", "Service name in the SRV records."),
  "insecure-discovery": boolean(false, "Take members from SRV records that promise no TLS."),
  "trusted-ca-file": text("", "Accepted for etcd's scripts: TLS is between client and member."),
  "retry-delay": duration(60_000, "So often a member that could not be reached is tried again."),
};

const maxConnections = 100_000;
const defaultRetryMs = 5 * 60_000;

export function runGateway(argv: readonly string[], io: ServerIo): Promise<ServerEnd> {
  return runProxyCommand(
    {
      name: "gateway",
      summary: "Forwards TCP connections to the members of a cluster.",
      flags,
      isDebugging: () => false,
      async start(values, log) {
        const listen = parseListenAddress(values["listen-addr"], "listen-addr");
        const found = await discover(values, log);
        const endpoints = found.length > 0 ? found : values.endpoints.map(givenEndpoint);
        if (endpoints.length === 0) throw new ConfigError("no endpoints found");
        await refuseItself(listen, endpoints);
        const retryDelayMs = values["retry-delay"] > 0 ? values["retry-delay"] : defaultRetryMs;
        return TcpGateway.open(
          { listen, endpoints, retryDelayMs, connectionsMax: maxConnections },
          { network: systemNetwork, clock: systemClock, log, random: Math.random },
        );
      },
    },
    argv,
    io,
  );
}

function givenEndpoint(endpoint: string): GatewayEndpoint {
  const bare = endpoint.replace(/^https?:\/\//, "").replace(/\/.*$/, "");
  return { ...addressOfFlag(bare, "endpoints"), priority: 0, weight: 0 };
}

/** A gateway that forwards to itself would do so until it has no descriptors left. */
async function refuseItself(
  listen: { readonly host: string; readonly port: number },
  endpoints: readonly GatewayEndpoint[],
): Promise<void> {
  const own = new Set(await systemHostNames.addressesOf(listen.host));
  const check = async (endpoint: GatewayEndpoint): Promise<void> => {
    const addresses = await addressesIfAnswered(endpoint.host);
    if (addresses.every((address) => !own.has(address))) return;
    throw new ConfigError(
      `SRV or endpoint (${addressOf(endpoint)}) should not resolve to the gateway listen addr (${listen.host}:${listen.port})`,
    );
  };
  await Promise.all(endpoints.filter(({ port }) => port === listen.port).map(check));
}

/** A member whose name gets no answer must not keep the gateway from serving the others. An unknown name is an error. */
async function addressesIfAnswered(host: string): Promise<readonly string[]> {
  try {
    return (await waitAtMost(systemClock, 2_000, systemHostNames.addressesOf(host))) ?? [];
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAI_AGAIN") return [];
    throw error;
  }
}
