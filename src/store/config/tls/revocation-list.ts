// Certificate revocation lists (RFC 5280, section 5): which serial numbers are revoked. As in etcd the list counts as
// it stands, for every certificate that a peer shows, whoever issued the list and until when it was meant to be used:
// an old list must not let a revoked certificate in, nor lock everybody out.

import type { DetailedPeerCertificate } from "node:tls";

/** Serial numbers in lower-case hexadecimal without leading zeros. */
export type RevokedSerials = ReadonlySet<string>;

const SEQUENCE = 0x30;
const INTEGER = 0x02;
const UTC_TIME = 0x17;
const GENERALIZED_TIME = 0x18;
const EXPLICIT_0 = 0xa0;

interface Element {
  readonly tag: number;
  readonly start: number;
  readonly end: number;
}

/** Takes DER, as etcd does, and PEM with one list or several. Throws an Error when it is neither, or cut off. */
export function parseRevocationList(bytes: Buffer): RevokedSerials {
  const revoked = new Set<string>();
  const text = bytes.toString("latin1");
  if (!text.includes("-----BEGIN")) {
    readList(bytes, revoked);
    return revoked;
  }
  const block = /-----BEGIN X509 CRL-----([A-Za-z0-9+/=\s]*)-----END X509 CRL-----/g;
  const blocks = [...text.matchAll(block)];
  if (blocks.length === 0 || blocks.length !== text.split("-----BEGIN").length - 1) {
    throw new Error("a block of the revocation list is cut off or is something else");
  }
  for (const [, body = ""] of blocks) readList(Buffer.from(body, "base64"), revoked);
  return revoked;
}

/** The first revoked serial number among what a peer showed. */
export function revokedSerial(
  certificate: DetailedPeerCertificate | undefined,
  revoked: RevokedSerials,
): string | undefined {
  let one = certificate;
  // Node puts the trusted root at the end, which the peer need not have shown. A chain is short; the bound is for loops.
  for (let depth = 0; one !== undefined && depth < 16; depth++) {
    const issuer = one.issuerCertificate as DetailedPeerCertificate | undefined;
    const isRoot = issuer === one || issuer?.fingerprint256 === one.fingerprint256;
    const serial = normal(one.serialNumber ?? "");
    if ((depth === 0 || !isRoot) && revoked.has(serial)) return serial;
    if (isRoot) return undefined;
    one = issuer;
  }
  return undefined;
}

function normal(hexadecimal: string): string {
  return hexadecimal.toLowerCase().replace(/^0+(?=.)/, "");
}

function readList(der: Buffer, revoked: Set<string>): void {
  const list = read(der, 0, der.length, SEQUENCE);
  if (list.end !== der.length) throw new Error("something follows the revocation list");
  const signed = read(der, list.start, list.end, SEQUENCE);
  // The signature must be there, or the file is cut off.
  read(der, read(der, signed.end, list.end, SEQUENCE).end, list.end, 0x03);
  let at = signed.start;
  if (der[at] === INTEGER) at = read(der, at, signed.end, INTEGER).end;
  at = read(der, at, signed.end, SEQUENCE).end; // how it is signed
  at = read(der, at, signed.end, SEQUENCE).end; // issuer
  at = read(der, at, signed.end).end; // this update
  if (der[at] === UTC_TIME || der[at] === GENERALIZED_TIME) at = read(der, at, signed.end).end;
  if (at >= signed.end || der[at] === EXPLICIT_0) return; // nothing is revoked
  const entries = read(der, at, signed.end, SEQUENCE);
  for (let from = entries.start; from < entries.end; ) {
    const entry = read(der, from, entries.end, SEQUENCE);
    const serial = read(der, entry.start, entry.end, INTEGER);
    revoked.add(normal(der.toString("hex", serial.start, serial.end)));
    from = entry.end;
  }
}

/** The element at `at`, which must lie within `limit`. */
function read(der: Buffer, at: number, limit: number, tag?: number): Element {
  const found = der[at];
  let length = der[at + 1];
  if (at + 2 > limit || found === undefined || length === undefined) {
    throw new Error("the revocation list is cut off");
  }
  if (tag !== undefined && found !== tag) throw new Error("this is no revocation list");
  let start = at + 2;
  if (length >= 0x80) {
    const size = length & 0x7f;
    if (size === 0 || size > 4 || start + size > limit) {
      throw new Error("the revocation list has a length that can not be");
    }
    length = der.readUIntBE(start, size);
    start += size;
  }
  if (start + length > limit) throw new Error("the revocation list is cut off");
  return { tag: found, start, end: start + length };
}
