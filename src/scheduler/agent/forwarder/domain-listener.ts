// The Unix socket on which the forwarder receives the requests for all domains from Caddy. Caddy
// has replaced the client's forwarding headers, so they are trusted here. Unlike a port, the socket
// cannot be taken by another user while the forwarder is down.
//
// Caddy may run as another user, so the socket is protected by a secret name in a directory that
// others cannot list. The forwarder keeps that name out of /proc (see listen-atomically.ts).

import type { Connection, NetworkListener } from "../../../io/net/network.ts";
import { delay } from "../../../io/time/delay.ts";
import type { OwnedDomain } from "../../shared/model/domain-owners.ts";
import { challengePattern, issuerWorker, relayHeader } from "../../shared/model/site.ts";
import { requestedTunnel, type TunnelName } from "./detour.ts";
import { ForwardedConnection } from "./forwarded-connection.ts";
import { type Head, headerOf, withHeader } from "./message-reader.ts";
import { routeRequest, type ServedSite } from "./site-request.ts";
import type { StableAddressDependencies } from "./stable-address.ts";

export interface DomainListenerDependencies extends Omit<StableAddressDependencies, "onChange"> {
  readonly domainOf: (host: string) => OwnedDomain | undefined;
  readonly siteOf: (worker: string) => ServedSite | undefined;
  readonly detourTo: (tunnel: TunnelName) => ServedSite | undefined;
}

/** Further connections are closed immediately. */
const maxConnections = 50_000;

export class DomainListener {
  readonly #connections = new Set<ForwardedConnection>();
  readonly #dependencies: DomainListenerDependencies;
  readonly listener: Promise<NetworkListener>;

  constructor(path: string, dependencies: DomainListenerDependencies) {
    this.#dependencies = dependencies;
    const proxyBuffer = dependencies.space.readBuffer;
    const options = { path, exclusive: true, isOpenToAll: true, proxyBuffer };
    this.listener = dependencies.network.listen(options, (client) => this.#accept(client));
  }

  /** Ends each connection after its next response. Returns their number. */
  shedConnections(): number {
    for (const connection of this.#connections) connection.endWhenIdle();
    return this.#connections.size;
  }

  /** Stops listening, and gives the requests in flight `timeoutMs` to finish. */
  async close(timeoutMs: number): Promise<void> {
    const { clock } = this.#dependencies;
    await (await this.listener).close();
    const endMs = clock.now() + timeoutMs;
    while (this.shedConnections() > 0 && clock.now() < endMs) await delay(clock, 50);
    for (const connection of this.#connections) connection.destroy();
  }

  #accept(client: Connection): void {
    if (this.#connections.size >= maxConnections) return client.destroy();
    const { clock, space, domainOf, siteOf, detourTo } = this.#dependencies;
    const onClose = (connection: ForwardedConnection) => this.#connections.delete(connection);
    const route = (request: Head) => {
      const tunnel = requestedTunnel(request);
      if (tunnel) return routeRequest(request, detourTo(tunnel));
      const host = headerOf(request, "host").replace(/\.?(?::\d+)?$/, "");
      const { worker = "", scheme } = domainOf(host.toLowerCase()) ?? {};
      if (scheme !== "https" || !isChallenge(request)) return routeRequest(request, siteOf(worker));
      return routeRequest(withHeader(request, relayHeader, "1"), siteOf(issuerWorker));
    };
    this.#connections.add(new ForwardedConnection(client, { route, clock, space, onClose }));
  }
}

/** The issuer redirects a request for an unknown token to HTTPS, where the site's app gets it. */
function isChallenge(request: Head): boolean {
  const isPlain = () => headerOf(request, "x-forwarded-proto") === "http";
  return challengePattern.test(request.target) && isPlain() && !headerOf(request, relayHeader);
}
