// Grants and renewals carry the clocks of the member that proposed them, in a field that etcd passes over. Only that
// member makes use of it: when it replays its log after a crash, it knows how long ago they were asked for.

import type { Moment } from "./lease-timeline.ts";

const stampBytes = 24;
/** The tag of field 2000, and its length. */
const head = Buffer.of(0x82, 0x7d, stampBytes);

export function withStamp(request: Uint8Array, { memberId, wallMs, uptimeMs }: Moment): Buffer {
  const stamped = Buffer.concat([request, head], request.length + head.length + stampBytes);
  const at = stamped.writeBigUInt64BE(memberId, stamped.length - stampBytes);
  stamped.writeDoubleBE(uptimeMs, stamped.writeDoubleBE(wallMs, at));
  return stamped;
}

/** Of the request source[start, end); the stamp is its last field. */
export function stampOf(source: Buffer, start: number, end: number): Moment | undefined {
  const at = end - stampBytes;
  if (at - head.length < start || head.compare(source, at - head.length, at) !== 0)
    return undefined;
  return {
    memberId: source.readBigUInt64BE(at),
    wallMs: source.readDoubleBE(at + 8),
    uptimeMs: source.readDoubleBE(at + 16),
  };
}
