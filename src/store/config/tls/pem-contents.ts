// Describes the contents of a file that should have held a certificate or key, for error messages.
// It reports block types and public names, and never key material.

import { X509Certificate } from "node:crypto";
import { type PemBlock, pemBlocks } from "../../../io/net/pem.ts";
import { realDateNow } from "../../../io/time/real-date.ts";

const maxNamed = 3;

export function isCertificate({ label }: PemBlock): boolean {
  return /^(TRUSTED |X509 )?CERTIFICATE$/.test(label);
}

export function isPrivateKey({ label }: PemBlock): boolean {
  return label.endsWith("PRIVATE KEY");
}

/** Returns a phrase that follows "it", such as "is empty" or "has a private key". */
export function describeContents(bytes: Buffer): string {
  const blocks = pemBlocks(bytes);
  if (blocks.length > 0) {
    const more = blocks.length > maxNamed ? ` and ${blocks.length - maxNamed} more` : "";
    return `has ${blocks.slice(0, maxNamed).map(describeBlock).join(", ")}${more}`;
  }
  const text = bytes.toString("latin1").trim();
  if (text === "") return "is empty";
  if (/^0[\x80-\x84]/.test(text)) return "is binary (DER or PKCS #12); openssl converts it to PEM";
  if (text.startsWith(btoa("-----BEGI"))) return "is base64-encoded PEM; `base64 -d` decodes it";
  return `has ${bytes.length} bytes but no "-----BEGIN" line`;
}

/**
 * Describes why the certificate is expired or not yet valid. Returns undefined if it is currently
 * valid.
 */
function describeValidityProblem({ validFrom, validTo }: X509Certificate): string | undefined {
  const [from, to, now] = [new Date(validFrom), new Date(validTo), new Date(realDateNow())];
  if (now > to) return `expired at ${to.toISOString()}`;
  return now < from ? `is not valid before ${from.toISOString()}` : undefined;
}

function describeBlock(block: PemBlock): string {
  const { label, text } = block;
  const kind = isPrivateKey(block) ? "private key" : label.toLowerCase();
  if (text === undefined) return `a ${kind} that is cut off`;
  if (/ENCRYPTED\s/.test(text)) return `a ${kind} with a passphrase; \`openssl pkey\` decrypts it`;
  if (!isCertificate(block)) return kind.endsWith("s") ? kind : `a ${kind}`;
  try {
    const certificate = new X509Certificate(text);
    const problem = describeValidityProblem(certificate);
    const name = JSON.stringify((certificate.subject ?? "").replaceAll("\n", ", "));
    return `the certificate ${name}${problem === undefined ? "" : ` (${problem})`}`;
  } catch {
    return "a damaged certificate";
  }
}
