// Who asks: a user's name and the revision of the auth store at which the name was made sure of. Travels with a
// command as fields 2 and 3 of etcdserverpb.RequestHeader.

import { varintSize, writeVarint } from "../../base/encoding/varint.ts";
import type { UserPermissions } from "./user-permissions.ts";

const userTag = 0x12;
const revisionTag = 0x18;

/** Made once per user and revision and shared by all calls of that token: what is worked out for it stays with it. */
export class AuthInfo {
  readonly user: string;
  readonly revision: number;
  /** Fields 2 and 3 of etcdserverpb.RequestHeader, encoded. */
  readonly headerBytes: Uint8Array;
  /** What an AuthStore worked out for this user last; it checks whether that still holds. */
  permissions: UserPermissions | undefined = undefined;

  constructor(user: string, revision: number) {
    this.user = user;
    this.revision = revision;
    this.headerBytes = encodeHeader(user, revision);
  }
}

/** A command that nobody signed: what etcd knows as the empty AuthInfo. */
export const nobody: AuthInfo = new AuthInfo("", 0);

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
