// Connects the certificates of a member's listeners to its log and its HTTP endpoints.

import type { Logger } from "../../base/log/logger.ts";
import { ExpiryLog } from "../config/tls/expiry-log.ts";
import type { ClientListeners } from "./client-listeners.ts";
import type { MemberGate } from "./member-gate.ts";
import type { PeerNetwork } from "./peer-network.ts";

/** Call it before the client listeners open, and close the result together with them. */
export function announceCertificates(
  gate: MemberGate,
  listeners: ClientListeners,
  network: PeerNetwork | undefined,
  log: Logger,
): ExpiryLog {
  let [reported] = listeners.certificates;
  gate.certificates = () => {
    // Both ports often share a file. A health check's handshake reloads it only for the client port,
    // so a check that directly follows a renewal would still see the old peer certificate.
    if (listeners.certificates[0] !== reported) network?.checkCertificates();
    [reported] = listeners.certificates;
    return [...listeners.certificates, ...(network?.certificates ?? [])];
  };
  return new ExpiryLog(gate.certificates, log.named("api/server"));
}
