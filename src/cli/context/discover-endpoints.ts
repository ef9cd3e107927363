// Finds a client command's endpoints in DNS SRV records, as etcdctl's --discovery-srv does.

import { errorText } from "../../base/error-text.ts";
import { OperationError } from "../../base/operation-error.ts";
import { formatAddress } from "../../base/text/address.ts";
import { lookUpSrv } from "../../io/dns/srv-lookup.ts";
import type { GlobalOptions, SrvDiscovery } from "./global-options.ts";

/**
 * Returns the options that discovery overrides. If no record is acceptable, an explicit --endpoints
 * stays in effect. Throws an OperationError if the domain has no records.
 */
export async function discoverEndpoints(
  { domain, suffix, isInsecure }: SrvDiscovery,
  note: (line: string) => void,
  lookUp = lookUpSrv,
): Promise<Partial<Pick<GlobalOptions, "endpoints" | "serverName">>> {
  const records = await lookUp({ service: "etcd-client", domain, suffix }).catch((error) => {
    const hint = "check --discovery-srv and --discovery-srv-name, or use --endpoints instead";
    throw new OperationError(errorText(error), hint);
  });
  const endpoints: string[] = [];
  for (const { host, port, secure } of records) {
    const url = `${secure ? "https" : "http"}://${formatAddress(host, port)}`;
    if (secure || isInsecure) endpoints.push(url);
    else note(`ignoring discovered insecure endpoint "${url}"`);
  }
  return {
    ...(endpoints.length > 0 && { endpoints }),
    ...(!isInsecure && { serverName: domain.replace(/\.$/, "") }),
  };
}
