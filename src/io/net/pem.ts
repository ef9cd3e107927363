// Finds the blocks in a PEM file as it arrives from editors, mail and secret stores: in any encoding, indented, with
// doubled line ends, with "\n" spelled out, with text around. OpenSSL takes only the form that it writes itself.

import { decodeTextFile } from "../../base/text/decode-text-file.ts";

export interface PemBlock {
  /** "CERTIFICATE", "EC PRIVATE KEY". */
  readonly label: string;
  /** As OpenSSL wants it; undefined when the block has no end. */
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
    // The headers of an encrypted key end with an empty line, which has to stay.
    const lines = body.includes(":") ? [body.trim()] : body.replace(/\s/g, "").match(/.{1,64}/g);
    return { label, text: [`-----BEGIN ${label}-----`, ...(lines ?? []), last, ""].join("\n") };
  });
}

/** The same in OpenSSL's form; what is not whole PEM comes back as it is, for OpenSSL to judge. */
export function normalizePem<Input extends string | Uint8Array>(pem: Input): Input | string {
  const texts = pemBlocks(pem).map(({ text }) => text);
  return texts.length === 0 || texts.includes(undefined) ? pem : texts.join("");
}

function textOf(pem: string | Uint8Array): string {
  if (typeof pem === "string") return pem;
  try {
    return decodeTextFile(pem, "PEM");
  } catch {
    // Blocks are ASCII, whatever code page the words around them have.
    return Buffer.from(pem).toString("latin1");
  }
}
