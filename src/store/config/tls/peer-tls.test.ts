import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { expect, test } from "vitest";
import { parseServerConfig } from "../server-config.ts";
import { type NameLookup, PeerTls } from "./peer-tls.ts";
import { makeSelfSigned } from "./self-signed.ts";

test("admits a peer by one of its names while other DNS lookups hang", async () => {
  const parsed = await parseServerConfig("portal", [], {});
  if (typeof parsed === "string") throw new Error("no config");
  const tls = await PeerTls.load(parsed.config);
  const { certificate } = await makeSelfSigned(["dead.test", "alive.test"], 1, new Date());
  const shown = { raw: new X509Certificate(certificate).raw } as DetailedPeerCertificate;
  const lookup = (others: Promise<never>): NameLookup => ({
    addressesOf: async (name) => (name === "alive.test" ? ["10.0.0.1"] : others),
    namesOf: () => others,
  });
  expect(
    await tls.rejectionReason(shown, "10.0.0.1", lookup(new Promise(() => {}))),
  ).toBeUndefined();
  const unknown = lookup(Promise.reject(new Error("no such host")));
  expect(await tls.rejectionReason(shown, "10.0.0.2", unknown)).toContain(
    "does not match any of DNSNames",
  );
});
