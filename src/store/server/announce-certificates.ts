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
  gate.certificates = () => [...listeners.certificates, ...(network?.certificates ?? [])];
  return new ExpiryLog(gate.certificates, log.named("api/server"));
}
