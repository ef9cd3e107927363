// Discovers a cluster's client endpoints from DNS SRV records, as etcd's --discovery-srv flag does.

import { promises as dns } from "node:dns";

export interface SrvRecord {
  readonly host: string;
  readonly port: number;
  readonly priority: number;
  readonly weight: number;
  /** True if the record was found under the TLS service name. */
  readonly secure: boolean;
}

/**
 * Looks up _etcd-client-ssl._tcp and _etcd-client._tcp in `domain`. If `service` is given,
 * "-SERVICE" is appended to the first label. Rejects if neither name has records.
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
