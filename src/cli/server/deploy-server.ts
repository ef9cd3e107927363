// Transfer's deploy port, which serves only the calls of deploy tokens, over HTTPS.

import type { AddressInfo } from "node:net";
import { finished } from "node:stream";
import { UsageError } from "../../base/operation-error.ts";
import {
  formatAddress,
  type HostPort,
  isWildcardHost,
  parseRemoteAddress,
} from "../../base/text/address.ts";
import { underlyingSocket } from "../../io/net/tls-accept.ts";
import { externalHost } from "../../micro/transport/calls/address.ts";
import { updateIdentity } from "../../scheduler/commands/tokens/deploy-tokens.ts";
import type { StoreDependencies } from "../../scheduler/shared/store/store.ts";
import { tokenRoutes } from "../../scheduler/transfer/tokens/token-routes.ts";
import { shareConnections } from "./share-connections.ts";
import { createServer, listen, type RunningTransfer } from "./transfer-server.ts";

export interface DeployServerOptions extends HostPort {
  /** The "host" or "host:port" that new tokens contain. */
  readonly advertise?: string | undefined;
  /** The limit of connections on which no call with a valid token is in flight. */
  readonly maxUnverified?: number;
}

/** Tokens pin the certificate, so replacing it would invalidate all of them. */
const validityYears = 100;
/** Anyone can connect to this port, so a silent connection is closed after this long. */
const maxIdleMs = 90_000;

export async function openDeployServer(
  { host, port, advertise, maxUnverified = 1_000 }: DeployServerOptions,
  dependencies: StoreDependencies,
): Promise<RunningTransfer> {
  const { store, log } = dependencies;
  const identity = await updateIdentity(store, async (current) => {
    if (current) return current;
    // This library is large, and only the cluster's first Transfer needs it.
    const { makeSelfSigned } = await import("../../store/config/tls/self-signed.ts");
    return makeSelfSigned(["portal"], validityYears, new Date());
  });
  const server = createServer({ cert: identity.certificate, key: identity.key });
  server.server.setTimeout(maxIdleMs).keepAliveTimeout = maxIdleMs;
  const exempt = shareConnections(server.server, maxUnverified);
  // A route has verified the token by the time that this hook runs.
  server.addHook("preParsing", async ({ is404, socket }, reply) => {
    if (!is404) finished(reply.raw, exempt(underlyingSocket(socket) ?? socket));
  });
  await server.register(tokenRoutes, dependencies);
  await listen(server, { host, port }, log);
  try {
    const bound = (server.server.address() as AddressInfo).port;
    const address = advertise
      ? parseRemoteAddress(advertise, bound)
      : { host: isWildcardHost(host) ? externalHost() : host, port: bound };
    if (typeof address === "string")
      throw new UsageError(`--deploy-address: "${advertise}" is not host or host:port`);
    await updateIdentity(store, async () => ({ ...identity, address }));
    const url = `https://${formatAddress(address.host, address.port)}`;
    return { url, close: () => server.close() };
  } catch (error) {
    await server.close();
    throw error;
  }
}
