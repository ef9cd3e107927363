// Encodes binary keys as text for display, URLs and JSON, without losing information. Printable
// UTF-8 is left unchanged, and a backslash is doubled. Invisible characters and bidirectional
// controls are escaped byte by byte as `\xNN`. In a key that is not valid UTF-8, every byte outside
// printable ASCII is escaped.

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
/** Matches control, format, private-use and unassigned characters, and unusual spaces. */
const invisiblePattern = /[\p{C}\p{Zl}\p{Zp}\u00a0\u2000-\u200a\u3000]/gu;

export function keyText(key: Uint8Array): string {
  let text: string;
  try {
    text = decoder.decode(key);
  } catch {
    return Array.from(key, asciiOrHex).join("");
  }
  return text.replaceAll("\\", "\\\\").replace(invisiblePattern, (character) => {
    return Array.from(encoder.encode(character), hex).join("");
  });
}

/**
 * Decodes the output of `keyText`. Returns undefined if a backslash is followed by anything other
 * than `\` or `xNN`.
 */
export function keyBytes(text: string): Uint8Array | undefined {
  const bytes: number[] = [];
  let rest = text;
  while (rest !== "") {
    const end = rest.indexOf("\\");
    const plain = end === -1 ? rest : rest.slice(0, end);
    for (const byte of encoder.encode(plain)) bytes.push(byte);
    if (end === -1) break;
    const escaped = /^\\(?:\\|x([0-9a-fA-F]{2}))/.exec(rest.slice(end));
    if (!escaped) return undefined;
    bytes.push(escaped[1] === undefined ? 0x5c : Number.parseInt(escaped[1], 16));
    rest = rest.slice(end + escaped[0].length);
  }
  return Uint8Array.from(bytes);
}

function asciiOrHex(byte: number): string {
  if (byte === 0x5c) return "\\\\";
  return byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : hex(byte);
}

function hex(byte: number): string {
  return `\\x${byte.toString(16).padStart(2, "0")}`;
}
