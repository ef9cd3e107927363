// Generates the self-signed certificate for --auto-tls and --peer-auto-tls. The certificate names
// the member's listen addresses. As in etcd, it is stored under fixtures/ in the data directory, so
// that it survives restarts. `portal setup` issues a cluster's certificates with the same code.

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

export interface PemPair {
  readonly certificate: string;
  readonly key: string;
}

export interface CertificateOptions {
  readonly subject: string;
  /** Without an issuer, the certificate is self-signed. */
  readonly issuer?: PemPair;
  readonly isServerOnly?: boolean;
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
export function makeSelfSigned(
  hosts: readonly string[],
  validityYears: number,
  now: Date,
): Promise<PemPair> {
  return makeCertificate(hosts, validityYears, now, { subject: "O=Portal", isServerOnly: true });
}

/** Like `makeSelfSigned`, but also for client authentication. Only a self-signed one can issue others. */
export async function makeCertificate(
  hosts: readonly string[],
  validityYears: number,
  now: Date,
  { subject, issuer, isServerOnly }: CertificateOptions,
): Promise<PemPair> {
  const algorithm = { name: "ECDSA", namedCurve: "P-256", hash: "SHA-256" };
  const keys = await webcrypto.subtle.generateKey(algorithm, true, ["sign", "verify"]);
  const signing = issuer ? 0 : KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign;
  const usages = KeyUsageFlags.digitalSignature | KeyUsageFlags.keyEncipherment | signing;
  const { serverAuth, clientAuth } = ExtendedKeyUsage;
  const issuerKey = issuer && PemConverter.decodeFirst(issuer.key);
  const names = [...new Set(hosts)].map((value) =>
    isIpAddress(value) ? ({ type: "ip", value } as const) : ({ type: "dns", value } as const),
  );
  const certificate = await X509CertificateGenerator.create({
    subject,
    issuer: issuer
      ? new X509Certificate(issuer.certificate).subject.replaceAll("\n", ", ")
      : subject,
    notBefore: now,
    notAfter: new Date(now.getTime() + validityYears * 365 * 86_400_000),
    signingAlgorithm: algorithm,
    publicKey: keys.publicKey,
    signingKey: issuerKey
      ? await webcrypto.subtle.importKey("pkcs8", issuerKey, algorithm, false, ["sign"])
      : keys.privateKey,
    extensions: [
      new KeyUsagesExtension(usages, true),
      new ExtendedKeyUsageExtension(isServerOnly ? [serverAuth] : [serverAuth, clientAuth]),
      new BasicConstraintsExtension(!issuer, undefined, true),
      new SubjectAlternativeNameExtension(names),
    ],
  });
  const key = await webcrypto.subtle.exportKey("pkcs8", keys.privateKey);
  return {
    certificate: `${certificate.toString("pem")}\n`,
    key: `${PemConverter.encode(key, "PRIVATE KEY")}\n`,
  };
}
