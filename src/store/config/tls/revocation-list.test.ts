import type { DetailedPeerCertificate } from "node:tls";
import fc from "fast-check";
import { beforeAll, expect, test } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { TestAuthority } from "../testing/test-authority.ts";
import { parseRevocationList, revokedSerial } from "./revocation-list.ts";

let authority: TestAuthority;

beforeAll(async () => {
  authority = await TestAuthority.create("authority");
});

function asPem(der: Buffer): string {
  const body = (der.toString("base64").match(/.{1,64}/g) ?? []).join("\n");
  return `-----BEGIN X509 CRL-----\n${body}\n-----END X509 CRL-----\n`;
}

test("parses DER and PEM lists with zero, one or many entries", async () => {
  expect([...parseRevocationList(await authority.revoke())]).toEqual([]);
  const one = await authority.revoke("00c0ffee");
  expect([...parseRevocationList(one)]).toEqual(["c0ffee"]);
  const many = Array.from({ length: 300 }, (_, i) => (i + 1).toString(16));
  const list = await authority.revoke(...many.map((hex) => hex.padStart(4, "0")));
  expect([...parseRevocationList(list)]).toEqual(many);
  expect(parseRevocationList(Buffer.from(asPem(one) + asPem(list))).size).toBe(301);
});

test("rejects a list truncated at any offset, and fails cleanly on mutated bytes", async () => {
  const der = await authority.revoke("00aa", "00bb");
  for (let end = 0; end < der.length; end++) {
    expect(() => parseRevocationList(der.subarray(0, end)), `${end} bytes`).toThrow();
  }
  const pem = asPem(der);
  for (let end = 11; end < pem.length - 1; end++) {
    expect(() => parseRevocationList(Buffer.from(pem.slice(0, end))), `${end}`).toThrow();
  }
  const mutation = fc.tuple(fc.nat(der.length - 1), fc.integer({ min: 0, max: 255 }));
  fc.assert(
    fc.property(fc.array(mutation, { maxLength: 5 }), (mutations) => {
      const changed = Buffer.from(der);
      for (const [at, byte] of mutations) changed[at] = byte;
      try {
        expect(parseRevocationList(changed).size).toBeLessThanOrEqual(der.length / 4);
      } catch (error) {
        expect(error).toBeInstanceOf(Error);
        expect((error as Error).name).toBe("Error");
      }
    }),
    { seed: 5, numRuns: scaled(2000) },
  );
});

test("checks every certificate that the peer presents, but not the trusted root", () => {
  const make = (serialNumber: string, issuer?: object) => {
    const made = { serialNumber, fingerprint256: serialNumber } as DetailedPeerCertificate;
    made.issuerCertificate = (issuer as DetailedPeerCertificate) ?? made;
    return made;
  };
  const root = make("01");
  const middle = make("0A", root);
  const leaf = make("00FF", middle);
  expect(revokedSerial(leaf, new Set(["ff"]))).toBe("ff");
  expect(revokedSerial(leaf, new Set(["a"]))).toBe("a");
  expect(revokedSerial(leaf, new Set(["1", "b"]))).toBeUndefined();
  expect(revokedSerial(root, new Set(["1"]))).toBe("1");
  expect(revokedSerial(undefined, new Set(["1"]))).toBeUndefined();
});
