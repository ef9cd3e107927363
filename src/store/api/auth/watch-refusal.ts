// Formats the reason for refusing a watch as etcd does, in Go's notation for a gRPC status. etcd's
// client compares these texts and logs in again for two of them.

import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";

const codeNames: ReadonlyMap<string, string> = new Map([
  [EtcdErrors.invalidAuthToken.message, "Unauthenticated"],
  [EtcdErrors.authOldRevision.message, "InvalidArgument"],
  [EtcdErrors.userEmpty.message, "InvalidArgument"],
]);

/**
 * Returns the `cancel_reason` for an auth error. Errors that are not listed above are reported as
 * "permission denied".
 */
export function watchRefusalText({ message }: EtcdError): string {
  const code = codeNames.get(message);
  if (code !== undefined) return `rpc error: code = ${code} desc = ${message}`;
  return `rpc error: code = PermissionDenied desc = ${EtcdErrors.permissionDenied.message}`;
}
