// `gateway start`: a plain TCP forwarder to the members of a cluster, with etcd's flags.

import { formatDuration } from "../../base/text/durations.ts";
import { systemHostNames } from "../../io/dns/host-names.ts";
import { systemNetwork } from "../../io/net/network.ts";
import { systemClock } from "../../io/time/clock.ts";
import { waitAtMost } from "../../io/time/delay.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { converted, duration, text } from "../../store/config/flags/flag.ts";
import type { GatewayEndpoint } from "../../store/proxy/endpoint-picker.ts";
import { addressOf, TcpGateway } from "../../store/proxy/tcp-gateway.ts";
import {
  discover,
  parseAddressFlag,
  parseListenAddress,
  runProxyCommand,
} from "./proxy-command.ts";
import { commonProxyFlags } from "./proxy-flags.ts";
import type { ServerExit, ServerIo } from "./server-command.ts";

const maxConnections = 100_000;
const fallbackRetryDelayMs = 5 * 60_000;

const gatewayFlags = {
  ...commonProxyFlags,
  trustedCaFile: text(
    "trusted-ca-file",
    "",
    "Accepted and ignored. TLS runs end to end between the client and the member.",
  ),
  retryDelayMs: converted(
    duration(
      "retry-delay",
      60_000,
      `Interval between attempts to reconnect to an unreachable member. 0s means ${formatDuration(fallbackRetryDelayMs)}.`,
    ),
    (delayMs) => (delayMs > 0 ? delayMs : fallbackRetryDelayMs),
  ),
};

export const gatewayHelp = {
  paragraphs: ["Forwards TCP connections to the members of a cluster."],
  usages: ["portal gateway start [flags]"],
  flags: gatewayFlags,
  examples: ["portal gateway start --endpoints 10.0.0.1:2379,10.0.0.2:2379"],
};

export function runGateway(argv: readonly string[], io: ServerIo): Promise<ServerExit> {
  return runProxyCommand(
    {
      name: "gateway",
      ...gatewayHelp,
      isDebugging: () => false,
      async start(values, log) {
        const listen = parseListenAddress(values.listenAddr, "listen-addr");
        const found = await discover(values, log);
        const endpoints = found.length > 0 ? found : values.endpoints.map(parseEndpoint);
        if (endpoints.length === 0) throw new ConfigError("no endpoints found");
        await rejectForwardingLoop(listen, endpoints);
        const { retryDelayMs } = values;
        return TcpGateway.open(
          { listen, endpoints, retryDelayMs, maxConnections },
          { network: systemNetwork, clock: systemClock, log, random: Math.random },
        );
      },
    },
    argv,
    io,
  );
}

function parseEndpoint(endpoint: string): GatewayEndpoint {
  const bare = endpoint.replace(/^https?:\/\//, "").replace(/\/.*$/, "");
  return { ...parseAddressFlag(bare, "endpoints"), priority: 0, weight: 0 };
}

/**
 * Throws if an endpoint resolves to the gateway itself, which would forward in a loop until it ran
 * out of file descriptors.
 */
async function rejectForwardingLoop(
  listen: { readonly host: string; readonly port: number },
  endpoints: readonly GatewayEndpoint[],
): Promise<void> {
  const own = new Set(await systemHostNames.addressesOf(listen.host));
  const check = async (endpoint: GatewayEndpoint): Promise<void> => {
    const addresses = await resolveUnlessTimedOut(endpoint.host);
    if (addresses.every((address) => !own.has(address))) return;
    throw new ConfigError(
      `SRV or endpoint (${addressOf(endpoint)}) should not resolve to the gateway listen addr (${listen.host}:${listen.port})`,
    );
  };
  await Promise.all(endpoints.filter(({ port }) => port === listen.port).map(check));
}

/**
 * Resolves a host name, or returns no addresses if DNS does not answer, so that the gateway can
 * still serve the other members. Rejects if the name does not exist.
 */
async function resolveUnlessTimedOut(host: string): Promise<readonly string[]> {
  try {
    return (await waitAtMost(systemClock, 2_000, systemHostNames.addressesOf(host))) ?? [];
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EAI_AGAIN") return [];
    throw error;
  }
}
