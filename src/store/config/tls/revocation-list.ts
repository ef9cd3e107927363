// Extracts the revoked serial numbers from a certificate revocation list (RFC 5280, section 5).
//
// As in etcd, the list applies to every certificate that a peer presents, regardless of the list's
// issuer or expiry. An outdated list must neither admit a revoked certificate nor lock out all
// clients.

import type { DetailedPeerCertificate } from "node:tls";

/** Serial numbers in lowercase hexadecimal, without leading zeros. */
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

/**
 * Parses a list in DER, as etcd does, or one or more lists in PEM. Throws if the input is invalid
 * or truncated.
 */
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
    throw new Error("a PEM block is truncated or is not a revocation list");
  }
  for (const [, body = ""] of blocks) readList(Buffer.from(body, "base64"), revoked);
  return revoked;
}

/** Returns the first revoked serial number in the peer's certificate chain, if any. */
export function revokedSerial(
  certificate: DetailedPeerCertificate | undefined,
  revoked: RevokedSerials,
): string | undefined {
  let one = certificate;
  // Node appends the trusted root even if the peer did not present it, so the root is skipped. The
  // depth limit guards against cycles.
  for (let depth = 0; one !== undefined && depth < 16; depth++) {
    const issuer = one.issuerCertificate as DetailedPeerCertificate | undefined;
    const isRoot = issuer === one || issuer?.fingerprint256 === one.fingerprint256;
    const serial = normalizeSerial(one.serialNumber ?? "");
    if ((depth === 0 || !isRoot) && revoked.has(serial)) return serial;
    if (isRoot) return undefined;
    one = issuer;
  }
  return undefined;
}

function normalizeSerial(hexadecimal: string): string {
  return hexadecimal.toLowerCase().replace(/^0+(?=.)/, "");
}

function readList(der: Buffer, revoked: Set<string>): void {
  const list = read(der, 0, der.length, SEQUENCE);
  if (list.end !== der.length) throw new Error("the revocation list is followed by extra data");
  const signed = read(der, list.start, list.end, SEQUENCE);
  // Reading the signature detects a truncated file.
  read(der, read(der, signed.end, list.end, SEQUENCE).end, list.end, 0x03);
  let at = signed.start;
  if (der[at] === INTEGER) at = read(der, at, signed.end, INTEGER).end;
  at = read(der, at, signed.end, SEQUENCE).end; // signature algorithm
  at = read(der, at, signed.end, SEQUENCE).end; // issuer
  at = read(der, at, signed.end).end; // thisUpdate
  if (der[at] === UTC_TIME || der[at] === GENERALIZED_TIME) at = read(der, at, signed.end).end;
  if (at >= signed.end || der[at] === EXPLICIT_0) return; // no revoked certificates
  const entries = read(der, at, signed.end, SEQUENCE);
  for (let from = entries.start; from < entries.end; ) {
    const entry = read(der, from, entries.end, SEQUENCE);
    const serial = read(der, entry.start, entry.end, INTEGER);
    revoked.add(normalizeSerial(der.toString("hex", serial.start, serial.end)));
    from = entry.end;
  }
}

/** Reads the header of the DER element at `at`. The element must end at or before `limit`. */
function read(der: Buffer, at: number, limit: number, tag?: number): Element {
  const found = der[at];
  let length = der[at + 1];
  if (at + 2 > limit || found === undefined || length === undefined) {
    throw new Error("the revocation list is cut off");
  }
  if (tag !== undefined && found !== tag) throw new Error("the data is not a revocation list");
  let start = at + 2;
  if (length >= 0x80) {
    const size = length & 0x7f;
    if (size === 0 || size > 4 || start + size > limit) {
      throw new Error("the revocation list has an invalid length field");
    }
    length = der.readUIntBE(start, size);
    start += size;
  }
  if (start + length > limit) throw new Error("the revocation list is cut off");
  return { tag: found, start, end: start + length };
}
