// Finds the state of each domain's certificate. Caddy's API does not list certificates, so this
// performs a handshake for each name, and takes the cause of a failure from Caddy's log.

import { parseJsonObject } from "../../../base/encoding/try-parse-json.ts";
import { isWildcardHost } from "../../../base/text/address.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { readTextFile } from "../../../io/disk/text-file.ts";
import type { Network } from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { loopback } from "../../shared/model/ports.ts";
import { type CaddySettings, retryIssuer } from "./caddy-config.ts";

export interface CertificateState {
  readonly expiresAt: number | undefined;
  readonly hasExpired?: boolean | undefined;
  readonly warning?: string;
  /** With a warning, the time of the last failure that Caddy has logged. */
  readonly failedAt?: number | undefined;
}

const handshakeTimeoutMs = 5_000;
const maxCauseLength = 400;
const remedy = "its DNS records must point to your servers, and ports 80 and 443 must be reachable";

/** Returns the states by host. A certificate that is missing or overdue has a warning. */
export async function checkCertificates(
  hosts: readonly string[],
  { https, certificateLog }: CaddySettings,
  { network, disk, clock }: { network: Network; disk: Disk; clock: Clock },
): Promise<Map<string, CertificateState>> {
  const address = {
    ...https,
    host: !https.host || isWildcardHost(https.host) ? loopback : https.host,
  };
  const states = new Map<string, CertificateState>();
  let lines: string[] | undefined;
  for (const servername of hosts) {
    const tls = { servername, rejectUnauthorized: false };
    const signal = AbortSignal.timeout(handshakeTimeoutMs);
    const connection = await network.connect({ ...address, tls, signal }).catch(() => undefined);
    if (signal.aborted && !connection) throw new Error("Caddy does not respond; restart it");
    const { valid_from = "", valid_to = "" } = connection?.peerCertificate() ?? {};
    connection?.destroy();
    const endMs = Date.parse(valid_to);
    const expiresAt = endMs || undefined;
    states.set(servername, { expiresAt });
    // Caddy renews a certificate when a third of its lifetime is left.
    if (endMs - clock.wallNow() > (endMs - Date.parse(valid_from)) / 6) continue;
    lines ??= (await readTextFile(disk, certificateLog).catch(() => ""))?.split("\n") ?? [];
    const line = lines.findLast(
      (one) => one.includes(`"identifier":"${servername}"`) && !one.includes(retryIssuer),
    );
    const { error, ts } = parseJsonObject(line ?? "") ?? {};
    const failedAt = Number(ts) * 1000 || undefined;
    const cause = error ? ` (${String(error).slice(0, maxCauseLength)})` : "";
    const state = valid_to
      ? `the certificate is valid only until ${valid_to}`
      : "there is no certificate yet";
    const warning = `${state}${cause}; ${remedy}`;
    const hasExpired = endMs < clock.wallNow() || undefined;
    states.set(servername, { expiresAt, hasExpired, failedAt, warning });
  }
  return states;
}
