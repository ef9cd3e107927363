// The identity of an authenticated caller: a user name and the auth revision at which it was
// verified. A command carries both in fields 2 and 3 of etcdserverpb.RequestHeader.

import { varintSize, writeVarint } from "../../base/encoding/varint.ts";
import type { UserPermissions } from "./user-permissions.ts";

const userTag = 0x12;
const revisionTag = 0x18;

/**
 * One instance per user and revision is shared by all calls with the same token, so that they share
 * its cached permissions.
 */
export class AuthInfo {
  readonly user: string;
  readonly revision: number;
  /** The encoded fields 2 and 3 of etcdserverpb.RequestHeader. */
  readonly headerBytes: Uint8Array;
  /**
   * The user's cached permissions. AuthStore checks that they are still current before it uses
   * them.
   */
  permissions: UserPermissions | undefined = undefined;

  constructor(user: string, revision: number) {
    this.user = user;
    this.revision = revision;
    this.headerBytes = encodeHeader(user, revision);
  }
}

/** The identity of an unauthenticated request. It corresponds to etcd's empty AuthInfo. */
export const anonymous: AuthInfo = new AuthInfo("", 0);

function encodeHeader(user: string, revision: number): Buffer {
  const name = Buffer.from(user);
  const nameSize = name.length === 0 ? 0 : 1 + varintSize(name.length) + name.length;
  const revisionSize = revision === 0 ? 0 : 1 + varintSize(revision);
  const bytes = Buffer.alloc(nameSize + revisionSize);
  let at = 0;
  if (name.length > 0) {
    bytes[at++] = userTag;
    at = writeVarint(bytes, at, name.length);
    bytes.set(name, at);
    at += name.length;
  }
  if (revision !== 0) {
    bytes[at++] = revisionTag;
    writeVarint(bytes, at, revision);
  }
  return bytes;
}
