import { X509Certificate } from "node:crypto";
import type { DetailedPeerCertificate } from "node:tls";
import { expect, test } from "vitest";
import { parseServerConfig } from "../server-config.ts";
import { TestAuthority } from "../testing/test-authority.ts";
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

const noSuchHost = () => Promise.reject(new Error("no such host"));

/** Returns the verdicts on a certificate with these names, as a client's and as a server's. */
async function judge(names: string[], flags: string[] = [], commonName = "member") {
  const parsed = await parseServerConfig("portal", flags, {});
  if (typeof parsed === "string") throw new Error("no config");
  const tls = await PeerTls.load(parsed.config);
  const { cert } = await (await TestAuthority.create("ca")).issue(commonName, names);
  const shown = new X509Certificate(cert).toLegacyObject() as DetailedPeerCertificate;
  return {
    from: (address: string, reverse: string[] = [], forward: Record<string, string[]> = {}) =>
      tls.rejectionReason(shown, address, {
        namesOf: async () => (reverse.length > 0 ? reverse : noSuchHost()),
        addressesOf: async (name) => forward[name] ?? noSuchHost(),
      }),
    isAllowedWildcard: tls.isAllowedWildcard(shown),
    dialed: (host: string) => tls.client.checkServerIdentity?.(host, shown)?.message,
  };
}

test("a client's wildcard matches any number of labels in a reverse look-up", async () => {
  const { from } = await judge(["*.svc.test", "*.internal"]);
  for (const name of ["a.svc.test", "10-0-0-1.a.b.svc.test.", "a_b.svc.test", "a.internal"])
    expect(await from("10.0.0.1", ["other", name]), name).toBeUndefined();
  for (const name of ["svc.test", "asvc.test", "a.svc.test.evil"])
    expect(await from("10.0.0.1", [name]), name).toContain("does not match");
  expect(await from("10.0.0.1", [], { "*.svc.test": ["10.0.0.1"] })).toBe(
    'tls: "10.0.0.1" does not match any of DNSNames ["*.svc.test" "*.internal"] (no such host)',
  );
});

test("only a wildcard that passes the allow lists may be waiting for DNS", async () => {
  expect((await judge(["*.test"])).isAllowedWildcard).toBe(true);
  expect((await judge(["a.test"])).isAllowedWildcard).toBe(false);
  expect((await judge(["*.test"], ["--peer-cert-allowed-cn=other"])).isAllowedWildcard).toBe(false);
});

test("a client is admitted by an address or a name, however the address is spelled", async () => {
  const { from } = await judge(["10.0.0.1", "fd00::1", "a.test"]);
  expect(await from("10.0.0.1")).toBeUndefined();
  expect(await from("fd00::1")).toBeUndefined();
  expect(await from("10.0.0.2", ["a.test."])).toBeUndefined();
  expect(await from("fd00::2", [], { "a.test": ["10.0.0.9", "FD00:0::02"] })).toBeUndefined();
  expect(await from("10.0.0.2", ["b.test"], { "a.test": ["10.0.0.9"] })).toContain("DNSNames");
  expect(await (await judge(["10.0.0.1"])).from("10.0.0.2")).toBe(
    "x509: certificate is valid for 10.0.0.1, not 10.0.0.2",
  );
  expect(await (await judge([])).from("10.0.0.2")).toBeUndefined();
});

test("a comma in a name does not make two names", async () => {
  const { from, dialed } = await judge(["x.test, DNS:a.test"]);
  expect(await from("10.0.0.1", ["a.test"])).toContain("does not match");
  expect(dialed("a.test")).toContain("not a.test");
});

test("a server's wildcard matches one label, and its common name is not a host name", async () => {
  const { dialed } = await judge(["*.internal", "Exact.test", "e*.svc.test", "fd00::1"]);
  for (const host of ["a.internal", "A_1.INTERNAL.", "exact.test.", "fd00:0::1"])
    expect(dialed(host), host).toBeUndefined();
  for (const host of ["a.b.internal", "internal", "etcd.svc.test", "fd00::2", "member"])
    expect(dialed(host), host).toContain("x509: certificate is valid for");
  expect((await judge(["10.0.0.1"])).dialed("member")).toContain("not valid for any names");
});

test("the allow lists use a server's wildcard rule and the last common name", async () => {
  const verdict = async (flag: string) =>
    (await judge(["*.internal", "10.0.0.1"], [flag], "first, CN=last")).from("10.0.0.1");
  const refused = "client certificate authentication failed";
  expect(await verdict("--peer-cert-allowed-hostname=x.test,a.internal")).toBeUndefined();
  expect(await verdict("--peer-cert-allowed-hostname=10.0.0.1")).toBeUndefined();
  expect(await verdict("--peer-cert-allowed-hostname=a.b.internal")).toBe(refused);
  expect(await verdict("--peer-cert-allowed-hostname=.internal")).toBe(refused);
  expect(await verdict("--peer-cert-allowed-hostname=10.0.0.0/8")).toBe(refused);
  expect(await verdict("--peer-cert-allowed-cn=last")).toBeUndefined();
  expect(await verdict("--peer-cert-allowed-cn=first")).toBe(refused);
});
