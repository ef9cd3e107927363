// Extracts the blocks of a PEM file that editors, email or secret stores have mangled. It tolerates
// any Unicode encoding, indentation, doubled line endings, literal "\n" sequences and surrounding
// text. OpenSSL accepts only the form that it writes itself.

import { decodeTextFile } from "../../base/text/decode-text-file.ts";

export interface PemBlock {
  /** The type of the block, such as "CERTIFICATE" or "EC PRIVATE KEY". */
  readonly label: string;
  /** The block in the form that OpenSSL accepts, or undefined if its END line is missing. */
  readonly text: string | undefined;
}

export function pemBlocks(pem: string | Uint8Array): PemBlock[] {
  const text = textOf(pem)
    .replace(/\\[rn]/g, "\n")
    .replace(/^[ \t]*#.*/gm, "");
  const [, ...parts] = text.split("-----BEGIN ");
  return parts.map((part) => {
    const label = /^[A-Z0-9 ]*/.exec(part)?.[0] ?? "";
    const last = `-----END ${label}-----`;
    const end = part.indexOf(last);
    if (end < 0) return { label, text: undefined };
    const body = part.slice(label.length + "-----".length, end);
    // The headers of an encrypted key end with an empty line, which must be preserved.
    const lines = body.includes(":") ? [body.trim()] : body.replace(/\s/g, "").match(/.{1,64}/g);
    return { label, text: [`-----BEGIN ${label}-----`, ...(lines ?? []), last, ""].join("\n") };
  });
}

/**
 * Returns the PEM in the form that OpenSSL accepts. Input that is not complete PEM is returned
 * unchanged, so that OpenSSL reports the error.
 */
export function normalizePem<Input extends string | Uint8Array>(pem: Input): Input | string {
  const texts = pemBlocks(pem).map(({ text }) => text);
  return texts.length === 0 || texts.includes(undefined) ? pem : texts.join("");
}

function textOf(pem: string | Uint8Array): string {
  if (typeof pem === "string") return pem;
  try {
    return decodeTextFile(pem, "PEM");
  } catch {
    // The blocks are ASCII, whichever code page the surrounding text uses.
    return Buffer.from(pem).toString("latin1");
  }
}
