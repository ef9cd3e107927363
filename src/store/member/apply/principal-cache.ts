// Decodes the principal (user name and auth revision) from the header of a logged command. A few
// users issue most commands, so recent principals are cached by their encoded bytes. A cache hit
// needs no string allocation and no lookup by name.

import { FieldReader, WireType } from "../../../base/encoding/varint.ts";
import { AuthInfo, anonymous } from "../../auth/auth-info.ts";

/**
 * Size of the direct-mapped cache, a power of two. Principals that collide evict each other, which
 * only costs time.
 */
const slotCount = 4096;
const userField = 2;
const revisionField = 3;

export class PrincipalCache {
  readonly #slots: (AuthInfo | undefined)[] = new Array(slotCount).fill(undefined);

  /** Returns the principal encoded in source[start, end), the range that CommandView reports. */
  read(source: Uint8Array, start: number, end: number): AuthInfo {
    if (start === end) return anonymous;
    let hash = 0;
    for (let at = start; at < end; at++) hash = (hash * 31 + (source[at] as number)) | 0;
    const slot = (hash ^ (hash >>> 16)) & (slotCount - 1);
    const cached = this.#slots[slot];
    if (cached !== undefined && isSame(cached.headerBytes, source, start, end)) return cached;
    const principal = parse(source, start, end);
    this.#slots[slot] = principal;
    return principal;
  }
}

function isSame(bytes: Uint8Array, source: Uint8Array, start: number, end: number): boolean {
  if (bytes.length !== end - start) return false;
  for (let i = 0; i < bytes.length; i++) if (bytes[i] !== source[start + i]) return false;
  return true;
}

function parse(source: Uint8Array, start: number, end: number): AuthInfo {
  let user = "";
  let revision = 0;
  const reader = new FieldReader(source, start, end);
  while (reader.next()) {
    if (reader.field === userField && reader.wireType === WireType.bytes) {
      user = Buffer.from(reader.viewBytes()).toString();
    } else if (reader.field === revisionField && reader.wireType === WireType.varint) {
      revision = reader.uint64();
    }
  }
  return new AuthInfo(user, revision);
}
