// Generates the self-signed certificate for --auto-tls and --peer-auto-tls. The certificate names
// the member's listen addresses. As in etcd, it is stored under fixtures/ in the data directory, so
// that it survives restarts.

import { realDateNow } from "../../../io/time/real-date.ts";
import "reflect-metadata"; // @peculiar/x509 requires this import to come first.
import { webcrypto, X509Certificate } from "node:crypto";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import {
  BasicConstraintsExtension,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  PemConverter,
  SubjectAlternativeNameExtension,
  X509CertificateGenerator,
} from "@peculiar/x509";
import { allowReading } from "../../../io/disk/directory-access.ts";
import { systemDisk as disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import { writeTextFile } from "../../../io/disk/text-file.ts";
import { isIpAddress } from "../listen-url.ts";

export interface CertificateFiles {
  readonly certFile: string;
  readonly keyFile: string;
  /** True if this call generated the files. */
  readonly isNew: boolean;
}

/**
 * Returns the certificate files in `folder`. Generates them first if they are missing or the
 * certificate has expired.
 */
export async function ensureSelfSigned(
  folder: string,
  hosts: readonly string[],
  validityYears: number,
): Promise<CertificateFiles> {
  const certFile = join(folder, "cert.pem");
  const keyFile = join(folder, "key.pem");
  if (await isUsable(certFile, keyFile)) return { certFile, keyFile, isNew: false };
  const { certificate, key } = await makeSelfSigned(hosts, validityYears, new Date(realDateNow()));
  // The certificate is removed first and written last, so that no crash pairs it with another key.
  await disk.remove(certFile);
  await makeDurableFolder(disk, folder);
  await writeTextFile(disk, keyFile, key, { durable: true });
  await writeTextFile(disk, certFile, certificate, { durable: true });
  await allowReading(certFile);
  return { certFile, keyFile, isNew: true };
}

async function isUsable(certFile: string, keyFile: string): Promise<boolean> {
  try {
    const [certificate] = await Promise.all([readFile(certFile), readFile(keyFile)]);
    return Date.parse(new X509Certificate(certificate).validTo) > realDateNow();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "ENOENT") return false;
    throw error;
  }
}

/**
 * Generates a P-256 key and a certificate for `hosts`, which may be names or IP addresses. Both are
 * returned as PEM.
 */
export async function makeSelfSigned(
  hosts: readonly string[],
  validityYears: number,
  now: Date,
): Promise<{ readonly certificate: string; readonly key: string }> {
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const usages =
    KeyUsageFlags.digitalSignature |
    KeyUsageFlags.keyEncipherment |
    KeyUsageFlags.keyCertSign |
    KeyUsageFlags.cRLSign;
  const names = [...new Set(hosts)].map((value) =>
    isIpAddress(value) ? ({ type: "ip", value } as const) : ({ type: "dns", value } as const),
  );
  const certificate = await X509CertificateGenerator.createSelfSigned({
    name: "O=Portal",
    notBefore: now,
    notAfter: new Date(now.getTime() + validityYears * 365 * 86_400_000),
    signingAlgorithm: algorithm,
    keys,
    extensions: [
      new KeyUsagesExtension(usages, true),
      new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth]),
      new BasicConstraintsExtension(true, undefined, true),
      new SubjectAlternativeNameExtension(names),
    ],
  });
  const key = await webcrypto.subtle.exportKey("pkcs8", keys.privateKey);
  return {
    certificate: `${certificate.toString("pem")}\n`,
    key: `${PemConverter.encode(key, "PRIVATE KEY")}\n`,
  };
}
