// The error for a member that cannot found or join a cluster.

import { Status, type StatusCode, StatusError } from "../../../base/status.ts";

/**
 * The message is etcd's, because scripts match on it. Portal's advice is therefore kept in a
 * separate field.
 */
export class BootstrapError extends StatusError {
  /** A suggested remedy, or "" if there is none. */
  readonly hint: string;

  constructor(message: string, hint = "", code: StatusCode = Status.FAILED_PRECONDITION) {
    super(code, message);
    this.hint = hint;
  }
}
