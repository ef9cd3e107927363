// How etcd writes into a watch's answer why it was refused: as Go prints a gRPC status. Its client compares these texts
// and logs in again for two of them.

import { type EtcdError, EtcdErrors } from "../../../wire/errors.ts";

const codeNames: ReadonlyMap<string, string> = new Map([
  [EtcdErrors.invalidAuthToken.message, "Unauthenticated"],
  [EtcdErrors.authOldRevision.message, "InvalidArgument"],
  [EtcdErrors.userEmpty.message, "InvalidArgument"],
]);

/** Any other reason is told as a denied permission. */
export function watchRefusalText({ message }: EtcdError): string {
  const code = codeNames.get(message);
  if (code !== undefined) return `rpc error: code = ${code} desc = ${message}`;
  return `rpc error: code = PermissionDenied desc = ${EtcdErrors.permissionDenied.message}`;
}
