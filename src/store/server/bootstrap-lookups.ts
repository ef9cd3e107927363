// The look-ups with which a member without data finds its cluster: host names, DNS SRV records and
// the v3 discovery service. None of them runs when a member restarts with its data.

import { anySignal } from "../../base/async/abort.ts";
import type { Logger } from "../../base/log/logger.ts";
import { type HostNames, systemHostNames } from "../../io/dns/host-names.ts";
import { lookUpSrv } from "../../io/dns/srv-lookup.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { DiscoverySettings } from "../config/discovery-settings.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { Discover, ListMembers } from "../member/membership/bootstrap.ts";
import { discoverMembers, type Registry } from "../member/membership/discovery.ts";
import { membersFromSrv } from "../member/membership/srv-discovery.ts";
import type { MemberDependencies } from "../member/open-member.ts";
import type { PeerNetwork } from "./peer-network.ts";

export interface BootstrapLookupDependencies {
  readonly log: Logger;
  readonly network: PeerNetwork | undefined;
  readonly openRegistry: ((settings: DiscoverySettings) => Promise<Registry>) | undefined;
  /** Aborts the look-ups. */
  readonly signal: AbortSignal | undefined;
}

type Lookups = Pick<MemberDependencies, "lookUpHost" | "discover" | "listMembers">;

const retryIntervalMs = 1_000;
const retryLimitMs = 30_000;

/** Calls `open` with the look-ups, and stops those that still run when it settles. */
export async function withBootstrapLookups<Result>(
  { discovery, srvDiscovery, peerTls }: ServerConfig,
  given: BootstrapLookupDependencies,
  open: (lookups: Lookups) => Promise<Result>,
): Promise<Result> {
  const finished = new AbortController();
  const { signal, dispose } = anySignal([given.signal, finished.signal]);
  const dependencies = { ...given, signal };
  const log = given.log.named("api/bootstrap");
  const retrying = { hostNames: systemHostNames, clock: systemClock, log, signal };
  try {
    return await open({
      lookUpHost: (name) => lookUpUntilFound(name, retrying),
      ...(discovery && { discover: discoveryFor(discovery, dependencies) }),
      ...(srvDiscovery && {
        listMembers: srvDiscoveryFor(srvDiscovery, peerTls.trustedCaFile !== "", dependencies),
      }),
    });
  } finally {
    finished.abort();
    dispose();
  }
}

/**
 * Resolves a name to one address, retrying for 30 s as etcd does. The name of a new pod or machine
 * often appears in DNS only after its member has started.
 */
export async function lookUpUntilFound(
  name: string,
  dependencies: {
    readonly hostNames: Pick<HostNames, "addressesOf">;
    readonly clock: Clock;
    readonly log: Logger;
    readonly signal: AbortSignal;
  },
): Promise<string> {
  const { hostNames, clock, log, signal } = dependencies;
  const deadline = clock.now() + retryLimitMs;
  for (;;) {
    try {
      return (await hostNames.addressesOf(name))[0] as string;
    } catch (error) {
      if (signal.aborted || clock.now() >= deadline) throw error;
      log.warn("failed to resolve URL Host", { host: name, "retry-interval": "1s", error });
      await delay(clock, retryIntervalMs, signal);
      if (signal.aborted) throw error;
    }
  }
}

function srvDiscoveryFor(
  settings: NonNullable<ServerConfig["srvDiscovery"]>,
  hasOwnAuthority: boolean,
  { log, network, signal }: BootstrapLookupDependencies,
): ListMembers {
  return async (own) => {
    const members = await membersFromSrv(own, {
      lookUpRecords: () => lookUpSrv({ service: "etcd-server", ...settings, signal }),
      addressesOf: (name) => systemHostNames.addressesOf(name),
      log: log.named("api/bootstrap"),
    });
    // A forged record could name any host that has a certificate from a public CA. Like etcd, demand
    // a certificate for the domain itself in that case.
    if (!hasOwnAuthority) network?.expectServerName(settings.domain);
    return members;
  };
}

function discoveryFor(
  settings: DiscoverySettings,
  { log, openRegistry, signal }: BootstrapLookupDependencies,
): Discover {
  return async (own, id) => {
    if (openRegistry === undefined)
      throw new Error("discovery is not available in an embedded member");
    const { token, endpoints } = settings;
    const fields = { "discovery-token": token, "discovery-endpoints": endpoints.join(",") };
    const logger = log.named("v3discovery/discovery", fields);
    logger.info("Bootstrapping cluster using v3 discovery.");
    const registry = await openRegistry(settings);
    const dependencies = { registry, token, clock: systemClock, log: logger, signal };
    return discoverMembers(own, id, dependencies).finally(() => registry.close());
  };
}
