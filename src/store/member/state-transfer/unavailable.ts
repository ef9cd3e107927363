// The error with which a member refuses a peer, and with which a transfer fails because of the peer.

import { Status, StatusError } from "../../../base/status.ts";

export function unavailable(reason: string): StatusError {
  return new StatusError(Status.UNAVAILABLE, reason);
}

/** The refusal of a member that can send no database until it has been repaired itself. */
export function damagedToo(): StatusError {
  return new StatusError(Status.DATA_LOSS, "its database is damaged too");
}
