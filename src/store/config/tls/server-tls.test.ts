import { X509Certificate } from "node:crypto";
import { mkdtemp, readFile, rm, stat, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import tls from "node:tls";
import { afterAll, beforeAll, expect, test } from "vitest";
import { parseServerConfig, type ServerConfig } from "../server-config.ts";
import { TestAuthority } from "../testing/test-authority.ts";
import { ensureSelfSigned, makeSelfSigned } from "./self-signed.ts";
import { ServerTls } from "./server-tls.ts";

let folder: string;

beforeAll(async () => {
  folder = await mkdtemp(join(tmpdir(), "portal-tls-"));
});

afterAll(() => rm(folder, { recursive: true }));

async function configOf(...argv: string[]): Promise<ServerConfig> {
  const parsed = await parseServerConfig("portal", [`--data-dir=${folder}`, ...argv], {});
  if (typeof parsed === "string") throw new Error("no config");
  return parsed.config;
}

test("a self-signed certificate names its hosts and verifies against its own key", async () => {
  const hosts = ["localhost", "127.0.0.1", "::1", "2001:db8::7:1", "a.example"];
  const { certificate } = await makeSelfSigned(hosts, 2, new Date("2026-01-02T03:04:05Z"));
  const parsed = new X509Certificate(certificate);
  expect(parsed.verify(parsed.publicKey)).toBe(true);
  expect(parsed.ca).toBe(true);
  expect(parsed.checkHost("a.example")).toBe("a.example");
  for (const ip of hosts.slice(1, 4)) expect(parsed.checkIP(ip), ip).toBe(ip);
  expect(parsed.checkIP("10.0.0.1")).toBeUndefined();
  expect(new Date(parsed.validFrom)).toEqual(new Date("2026-01-02T03:04:05Z"));
  expect(new Date(parsed.validTo)).toEqual(new Date("2028-01-02T03:04:05Z"));
});

test("encodes an expiry after 2049 correctly", async () => {
  const { certificate } = await makeSelfSigned(["a"], 40, new Date("2026-01-02T03:04:05Z"));
  expect(new Date(new X509Certificate(certificate).validTo).getUTCFullYear()).toBe(2065);
});

test("--auto-tls generates a certificate once and then reuses it", async () => {
  const config = await configOf("--auto-tls", "--listen-client-urls=https://127.0.0.1:0");
  const first = await ServerTls.load(config);
  const file = join(folder, "fixtures", "client", "cert.pem");
  expect(first?.generatedCertificate).toBe(file);
  expect((await stat(join(folder, "fixtures", "client", "key.pem"))).mode & 0o777).toBe(0o600);
  const second = await ServerTls.load(config);
  expect(second?.generatedCertificate).toBeUndefined();
  expect(second?.options.cert).toEqual(first?.options.cert);
  expect(second?.fingerprint).toBe(first?.fingerprint);
  expect(await ServerTls.load(await configOf())).toBeUndefined();
});

test("a client can verify the generated certificate in a TLS handshake", async () => {
  const loaded = await ServerTls.load(await configOf("--auto-tls"));
  const server = tls.createServer({ ...loaded?.options, ALPNProtocols: ["h2"] }, (socket) => {
    socket.end("hello");
  });
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve));
  const { port } = server.address() as { port: number };
  const ca = await readFile(join(folder, "fixtures", "client", "cert.pem"));
  const text = await new Promise<string>((resolve, reject) => {
    const socket = tls.connect({ host: "127.0.0.1", port, ca, ALPNProtocols: ["h2"] });
    socket.on("data", (chunk) => resolve(String(chunk)));
    socket.on("error", reject);
  });
  expect(text).toBe("hello");
  await new Promise((resolve) => server.close(resolve));
});

test("reports unreadable, invalid and mismatched files, and loads valid ones", async () => {
  const one = await ensureSelfSigned(join(folder, "one"), ["a"], 1);
  const two = await ensureSelfSigned(join(folder, "two"), ["a"], 1);
  const junk = join(folder, "junk.pem");
  await writeFile(junk, "nothing");
  const load = async (cert: string, key: string, ...more: string[]) =>
    ServerTls.load(await configOf(`--cert-file=${cert}`, `--key-file=${key}`, ...more));
  await expect(load(`${junk}.not`, one.keyFile)).rejects.toThrow("cannot read --cert-file");
  await expect(load(junk, one.keyFile)).rejects.toThrow("holds no certificate");
  await expect(load(one.certFile, junk)).rejects.toThrow("holds no usable private key");
  await expect(load(one.certFile, two.keyFile)).rejects.toThrow("does not belong to");
  const loaded = await load(
    one.certFile,
    one.keyFile,
    `--trusted-ca-file=${two.certFile}`,
    "--cipher-suites=TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305",
    "--tls-max-version=TLS1.2",
  );
  expect(loaded?.options).toMatchObject({
    requestCert: true,
    rejectUnauthorized: true,
    minVersion: "TLSv1.2",
    maxVersion: "TLSv1.2",
    ciphers:
      "TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256:ECDHE-RSA-AES128-GCM-SHA256:ECDHE-ECDSA-CHACHA20-POLY1305",
  });
});

test("rejects truncated bundles, chains, keys and revocation lists", async () => {
  const authority = await TestAuthority.create("authority");
  const { cert, key } = await authority.issue("server");
  const file = (name: string) => join(folder, `cut-${name}`);
  await writeFile(file("cert"), cert + authority.cert);
  await writeFile(file("key"), key);
  await writeFile(file("ca"), authority.cert + authority.cert);
  await writeFile(file("crl"), await authority.revoke("0a"));
  const flags = ["cert-file=cert", "key-file=key", "trusted-ca-file=ca", "client-crl-file=crl"];
  const argv = flags.map((flag) => `--${flag.replace("=", `=${file("")}`)}`);
  const loaded = await ServerTls.load(await configOf(...argv));
  expect(loaded?.reload().options.ca).toHaveLength(2);
  for (const name of ["cert", "key", "ca", "crl"]) {
    const whole = await readFile(file(name));
    await writeFile(file(name), whole.subarray(0, whole.length - 40));
    expect(() => loaded?.reload(), name).toThrow(file(name));
    await writeFile(file(name), whole);
  }
  loaded?.reload();
});

test("admits clients by the host names or common name in their certificates", async () => {
  const authority = await TestAuthority.create("authority");
  const { cert, key } = await authority.issue("good.cn", ["good.host", "*.wild.host", "10.0.0.1"]);
  const certFile = join(folder, "names-cert.pem");
  const keyFile = join(folder, "names-key.pem");
  await writeFile(certFile, cert);
  await writeFile(keyFile, key);
  const { raw } = new X509Certificate(cert);
  const peer = { raw, subject: { CN: "good.cn" } } as tls.DetailedPeerCertificate;
  const refused = async (...flags: string[]) => {
    const files = [`--cert-file=${certFile}`, `--key-file=${keyFile}`];
    const config = await configOf(...files, `--trusted-ca-file=${certFile}`, ...flags);
    return (await ServerTls.load(config))?.rejectionReason(peer);
  };
  for (const name of ["good.host", "a.wild.host", "10.0.0.1", "bad.host,good.host"]) {
    expect(await refused(`--client-cert-allowed-hostname=${name}`), name).toBeUndefined();
  }
  const text = "client certificate authentication failed";
  for (const name of ["bad.host", "a.b.wild.host", "10.0.0.2", "good.cn"]) {
    expect(await refused(`--client-cert-allowed-hostname=${name}`), name).toBe(text);
  }
  expect(await refused("--client-cert-allowed-cn=other,good.cn")).toBeUndefined();
  expect(await refused("--client-cert-allowed-cn=good.host")).toBe(text);
});

test("validates cipher suites and TLS versions as etcd does", async () => {
  await expect(configOf("--cipher-suites=TLS_NOPE")).rejects.toThrow(
    'unexpected TLS cipher suite "TLS_NOPE"',
  );
  await expect(configOf("--tls-min-version=TLS1.1")).rejects.toThrow(
    'unexpected TLS version "TLS1.1" (must be one of: TLS1.2, TLS1.3)',
  );
  const versions = ["--tls-min-version=TLS1.3", "--tls-max-version=TLS1.2"];
  await expect(configOf(...versions)).rejects.toThrow(
    "min version (TLS1.3) is greater than max version (TLS1.2)",
  );
  const suites = "--cipher-suites=TLS_RSA_WITH_AES_128_GCM_SHA256";
  await expect(configOf("--tls-min-version=TLS1.3", suites)).rejects.toThrow(
    "cipher suites cannot be configured when only TLS1.3 is enabled",
  );
  const broken = await parseServerConfig(
    "portal",
    ["--cipher-suites=TLS_RSA_WITH_RC4_128_SHA"],
    {},
  );
  expect(typeof broken === "string" ? [] : broken.warnings.join()).toContain(
    "OpenSSL no longer supports",
  );
  await expect(
    ServerTls.load(await configOf("--auto-tls", "--cipher-suites=TLS_RSA_WITH_RC4_128_SHA")),
  ).rejects.toThrow("none of the cipher suites");
});
