// The members of a cluster as its domain names them: SRV records for clients, as etcd's flag --discovery-srv
// looks them up.

import { promises as dns } from "node:dns";

export interface SrvRecord {
  readonly host: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
  /** Found under the name that promises TLS. */
  readonly secure: boolean;
}

/**
 * Records of _etcd-client-ssl._tcp and _etcd-client._tcp, with "-SERVICE" behind "client" parts when a service is named.
 * Rejects when there is neither.
 */
export async function lookUpClients(domain: string, service = ""): Promise<readonly SrvRecord[]> {
  const suffix = service === "" ? "" : `-${service}`;
  const found: SrvRecord[] = [];
  let failure: unknown;
  for (const secure of [true, false]) {
    const name = `_etcd-client${secure ? "-ssl" : ""}${suffix}._tcp.${domain}`;
    try {
      for (const { name: target, port, priority, weight } of await dns.resolveSrv(name)) {
        found.push({ host: target.replace(/\.$/, ""), port, priority, weight, secure });
      }
    } catch (error) {
      failure = error;
    }
  }
  if (found.length === 0) throw failure;
  return found;
}
