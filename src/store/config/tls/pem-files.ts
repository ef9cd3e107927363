// Reads certificates, keys, CA bundles and revocation lists, whole and sound or not at all: a file that somebody is
// still writing must not be taken for a shorter one. Every refusal names the file.

import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import { readFileSync } from "node:fs";
import { errorText } from "../../../base/error-text.ts";
import { normalizePem, pemBlocks } from "../../../io/net/pem.ts";
import { ConfigError, whyUnreadable } from "../config-error.ts";
import { describeContents, describeLapse, isCertificate, isPrivateKey } from "./pem-contents.ts";
import { parseRevocationList, type RevokedSerials } from "./revocation-list.ts";

/** A certificate with those that lead to its CA, and its key. */
export interface CertificateAndKey {
  readonly cert: Buffer;
  readonly key: Buffer;
}

/** `flag` is who names the file. Throws ConfigError, as all of these do. */
export function readTlsFile(file: string, flag: string): Buffer {
  try {
    return readFileSync(file);
  } catch (error) {
    throw new ConfigError(`${flag} can not be read: ${whyUnreadable(error, file)}`, {
      hint: "Check the path and that this user may read the file.",
    });
  }
}

/** Those of somebody who calls others; a name that is empty is not given. */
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
    throw new ConfigError(`${certFlag} and ${keyFlag} go together`, {
      hint: "Give both or neither.",
    });
  }
  const pair = certFile && keyFile ? readPairOf(certFile, keyFile, certFlag, keyFlag) : {};
  if (skipVerify) return { ...pair, rejectUnauthorized: false };
  return caFile ? { ...pair, ca: Buffer.from(readAuthorities(caFile, caFlag).join("")) } : pair;
}

/** `prefix`: of the flags, as in --peer-cert-file. */
export function readPair(certFile: string, keyFile: string, prefix: string): CertificateAndKey {
  return readPairOf(certFile, keyFile, `--${prefix}cert-file`, `--${prefix}key-file`);
}

function readPairOf(
  certFile: string,
  keyFile: string,
  certFlag: string,
  keyFlag: string,
): CertificateAndKey {
  const certBytes = readTlsFile(certFile, certFlag);
  const keyBytes = readTlsFile(keyFile, keyFlag);
  const [inCert, inKey] = [pemBlocks(certBytes), pemBlocks(keyBytes)];
  if (!inCert.some(isCertificate) && inCert.some(isPrivateKey) && inKey.some(isCertificate)) {
    const found = `${certFile} has a private key and no certificate, ${keyFile} ${describeContents(keyBytes)}`;
    throw new ConfigError(`${certFlag} and ${keyFlag} are swapped: ${found}`, {
      hint: `Give ${certFlag} ${keyFile} ${keyFlag} ${certFile}`,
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
      hint: own > 0 ? `The key's certificate is number ${own + 1} there: it must come first.` : "",
    },
  );
}

/** What to tell of a certificate that loads, and that nobody will accept at this time. */
export function lapseOf(cert: unknown): string | undefined {
  const lapse = Buffer.isBuffer(cert) ? describeLapse(new X509Certificate(cert)) : undefined;
  return lapse && `the certificate ${lapse}: others will refuse it. Renew it, or set the clock`;
}

/**
 * Whether an authority has signed this certificate, but Node's clients and servers will call it self-signed: it has its
 * authority's own name and does not say which key signed it. Go looks at the signature and takes it.
 */
export function passesForSelfSigned(cert: Buffer): boolean {
  const certificate = new X509Certificate(cert);
  return certificate.checkIssued(certificate) && !certificate.verify(certificate.publicKey);
}

/** A bundle of one CA or many. */
export function readAuthorities(file: string, flag: string): string[] {
  return certificatesIn(readTlsFile(file, flag), file, flag);
}

export function readRevocations(file: string, flag: string): RevokedSerials {
  const bytes = readTlsFile(file, flag);
  try {
    return parseRevocationList(Buffer.from(normalizePem(bytes)));
  } catch (error) {
    const found = `(${errorText(error)}): it ${describeContents(bytes)}`;
    throw new ConfigError(`${flag}: ${file} holds no certificate revocation list ${found}`);
  }
}

/** Where systems keep the CAs that everybody trusts, as Go looks for them. */
const systemBundles = [
  "/etc/ssl/certs/ca-certificates.crt",
  "/etc/pki/tls/certs/ca-bundle.crt",
  "/etc/ssl/ca-bundle.pem",
  "/etc/pki/tls/cacert.pem",
  "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem",
  "/etc/ssl/cert.pem",
];

/** The machine's own CAs, for when no file names others; undefined: those that Node brings. */
export function readSystemAuthorities(): Buffer | undefined {
  for (const file of [process.env.SSL_CERT_FILE ?? "", ...systemBundles]) {
    if (file === "") continue;
    try {
      return readFileSync(file);
    } catch {
      // The next one.
    }
  }
  return undefined;
}

function certificatesIn(bytes: Buffer, file: string, flag: string): string[] {
  const refusal = (state: string) => new ConfigError(`${flag}: ${file} ${state}`);
  const blocks = pemBlocks(bytes).filter(isCertificate);
  if (blocks.length === 0) {
    throw refusal(`holds no certificate in PEM form: it ${describeContents(bytes)}`);
  }
  return blocks.map(({ text }, index) => {
    if (text === undefined) throw refusal(`is cut off: certificate ${index + 1} in it has no end`);
    try {
      new X509Certificate(text);
      return text;
    } catch (error) {
      throw refusal(`is damaged: certificate ${index + 1} can not be read (${errorText(error)})`);
    }
  });
}
