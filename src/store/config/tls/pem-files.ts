// Reads certificates, keys, CA bundles and revocation lists. A file is accepted only if it is
// complete and valid, so that a half-written file is never mistaken for a shorter one. The
// functions throw a ConfigError that names the file.

import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { errorText } from "../../../base/error-text.ts";
import { normalizePem, pemBlocks } from "../../../io/net/pem.ts";
import { readEnvironment } from "../../../io/platform/environment.ts";
import { ConfigError, readFlagFile } from "../config-error.ts";
import { describeContents, isCertificate, isPrivateKey } from "./pem-contents.ts";
import { parseRevocationList, type RevokedSerials } from "./revocation-list.ts";

/** A certificate chain, leaf first, and the leaf's private key. */
export interface CertificateAndKey {
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** The TLS files of a client. An empty path means that the file is not set. */
export interface TlsFiles {
  readonly caFile: string | undefined;
  readonly certFile: string | undefined;
  readonly keyFile: string | undefined;
  readonly skipVerify?: boolean;
}

export type TlsFlags = readonly [ca: string, cert: string, key: string];

export function readTlsFiles(
  { caFile, certFile, keyFile, skipVerify }: TlsFiles,
  [caFlag, certFlag, keyFlag]: TlsFlags = ["--cacert", "--cert", "--key"],
): Partial<CertificateAndKey> & { readonly ca?: Buffer; readonly rejectUnauthorized?: false } {
  if (!certFile !== !keyFile) {
    throw new ConfigError(`${certFlag} and ${keyFlag} must be given together`, {
      hint: "Set both or neither.",
    });
  }
  const pair = certFile && keyFile ? readPairOf(certFile, keyFile, certFlag, keyFlag) : {};
  if (skipVerify) return { ...pair, rejectUnauthorized: false };
  return caFile ? { ...pair, ca: Buffer.from(readAuthorities(caFile, caFlag).join("")) } : pair;
}

/**
 * Reads a certificate and its key. `prefix` selects the flag names in error messages, such as
 * "peer-" for --peer-cert-file.
 */
export function readPair(certFile: string, keyFile: string, prefix: string): CertificateAndKey {
  return readPairOf(certFile, keyFile, `--${prefix}cert-file`, `--${prefix}key-file`);
}

function readPairOf(
  certFile: string,
  keyFile: string,
  certFlag: string,
  keyFlag: string,
): CertificateAndKey {
  const certBytes = readFlagFile(certFile, certFlag);
  const keyBytes = readFlagFile(keyFile, keyFlag);
  const [inCert, inKey] = [pemBlocks(certBytes), pemBlocks(keyBytes)];
  if (!inCert.some(isCertificate) && inCert.some(isPrivateKey) && inKey.some(isCertificate)) {
    const found = `${certFile} has a private key and no certificate, ${keyFile} ${describeContents(keyBytes)}`;
    throw new ConfigError(`${certFlag} and ${keyFlag} are swapped: ${found}`, {
      hint: `Use ${certFlag} ${keyFile} ${keyFlag} ${certFile}`,
    });
  }
  const chain = certificatesIn(certBytes, certFile, certFlag);
  const key = Buffer.from(inKey.find(isPrivateKey)?.text ?? "");
  let privateKey: KeyObject;
  try {
    privateKey = createPrivateKey(key);
  } catch {
    const found = `it ${describeContents(keyBytes)}`;
    throw new ConfigError(
      `${keyFlag}: ${keyFile} holds no usable private key in PEM form: ${found}`,
    );
  }
  const own = chain.findIndex((one) => new X509Certificate(one).checkPrivateKey(privateKey));
  if (own === 0) return { cert: Buffer.from(chain.join("")), key };
  throw new ConfigError(
    `the key in ${keyFile} does not belong to ${certFile}, which ${describeContents(certBytes)}`,
    {
      hint:
        own > 0
          ? `The key matches certificate ${own + 1} in that file, but its certificate must come first.`
          : "",
    },
  );
}

/**
 * Returns whether Node would reject this CA-signed certificate as self-signed. That happens if it
 * has the same subject as its CA and no authority key identifier. Go checks the signature instead
 * and accepts it.
 */
export function isMistakenForSelfSigned(cert: Buffer): boolean {
  const certificate = new X509Certificate(cert);
  return certificate.checkIssued(certificate) && !certificate.verify(certificate.publicKey);
}

/** Reads a bundle of one or more CA certificates. */
export function readAuthorities(file: string, flag: string): string[] {
  return certificatesIn(readFlagFile(file, flag), file, flag);
}

export function readRevocations(file: string, flag: string): RevokedSerials {
  const bytes = readFlagFile(file, flag);
  try {
    return parseRevocationList(Buffer.from(normalizePem(bytes)));
  } catch (error) {
    const found = `(${errorText(error)}): it ${describeContents(bytes)}`;
    throw new ConfigError(`${flag}: ${file} holds no certificate revocation list ${found}`);
  }
}

/** Locations of the system's CA bundle, in the order in which Go searches them. */
const systemBundles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/**
 * Reads the system's CA bundle. Returns undefined if there is none, in which case Node uses its
 * built-in CAs.
 */
export function readSystemAuthorities(): Buffer | undefined {
  for (const file of [readEnvironment().SSL_CERT_FILE ?? "", ...systemBundles]) {
    if (file === "") continue;
    try {
      return readFileSync(file);
    } catch {
      // Try the next location.
    }
  }
  return undefined;
}

function certificatesIn(bytes: Buffer, file: string, flag: string): string[] {
  const fileError = (state: string) => new ConfigError(`${flag}: ${file} ${state}`);
  const blocks = pemBlocks(bytes).filter(isCertificate);
  if (blocks.length === 0) {
    throw fileError(`holds no certificate in PEM form: it ${describeContents(bytes)}`);
  }
  return blocks.map(({ text }, index) => {
    if (text === undefined) throw fileError(`is cut off: certificate ${index + 1} has no END line`);
    try {
      new X509Certificate(text);
      return text;
    } catch (error) {
      throw fileError(
        `is damaged: certificate ${index + 1} cannot be parsed (${errorText(error)})`,
      );
    }
  });
}
