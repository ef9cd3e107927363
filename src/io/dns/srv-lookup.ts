// Looks up a cluster's members in DNS SRV records, under the names that etcd's --discovery-srv uses.
// The search domains of resolv.conf apply, as they do in Go's resolver.

import { Status, StatusError } from "../../base/status.ts";
import { systemClock } from "../time/clock.ts";
import { createNameServers, type NameServers } from "./dns-query.ts";
import { type ResolverFiles, readResolverFiles, searchCandidates } from "./resolver-config.ts";

export interface SrvRecord {
  readonly host: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
  /** True if the record was found under the TLS service name. */
  readonly secure: boolean;
}

export interface SrvQuery {
  /** "etcd-client" for the client URLs, and "etcd-server" for the peer URLs. */
  readonly service: "etcd-client" | "etcd-server";
  readonly domain: string;
  /** The value of --discovery-srv-name, which may be empty. */
  readonly suffix: string;
  readonly signal?: AbortSignal | undefined;
}

export interface SrvDependencies {
  readonly nameServers: Pick<NameServers, "servicesOf">;
  readonly readFiles: () => ResolverFiles;
}

/**
 * Looks up _SERVICE-ssl-SUFFIX._tcp and _SERVICE-SUFFIX._tcp in the domain. The TLS records come
 * first, and each kind is sorted by priority, host and port. Rejects with a StatusError if neither
 * name has records.
 */
export async function lookUpSrv(
  { service, domain, suffix, signal = new AbortController().signal }: SrvQuery,
  { nameServers, readFiles }: SrvDependencies = {
    nameServers: createNameServers(systemClock),
    readFiles: readResolverFiles,
  },
): Promise<readonly SrvRecord[]> {
  const failures: string[] = [];
  const lookUp = async (secure: boolean, index: number): Promise<SrvRecord[]> => {
    const name = `_${service}${secure ? "-ssl" : ""}${suffix && `-${suffix}`}._tcp.${domain}`;
    const answer = await nameServers.servicesOf(searchCandidates(readFiles(), name), signal);
    const cause = answer === "EAI_AGAIN" ? "no name server answered" : "no such host";
    failures[index] = `lookup ${name}: ${cause}`;
    if (typeof answer === "string") return [];
    return answer
      .filter(({ name: target }) => targetPattern.test(target))
      .map(({ name: target, port, priority, weight }) => {
        return { host: target.replace(/\.$/, ""), port, priority, weight, secure };
      })
      .sort((a, b) => a.priority - b.priority || a.host.localeCompare(b.host) || a.port - b.port);
  };
  const records = (await Promise.all([true, false].map(lookUp))).flat();
  if (records.length > 0) return records;
  throw new StatusError(
    Status.UNAVAILABLE,
    `error querying DNS SRV records: ${failures.join(" and ")}`,
  );
}

/** Excludes the target ".", which says that the service is not offered, and malformed names. */
const targetPattern = /^\w[\w.-]*$/;
