// Interprets YAML scalars as numbers and booleans according to YAML 1.1, the version that etcd
// reads.

/** Parses forms such as 1_000, 0x10, 0b11, 1.5e6 and .inf. Returns NaN for anything else. */
export function yamlNumber(text: string): number {
  if (/^\+?\.inf$/i.test(text)) return Number.POSITIVE_INFINITY;
  return /^[-+]?\.?\d/.test(text) ? Number(text.replaceAll("_", "")) : Number.NaN;
}

export function yamlBoolean(text: string): boolean | undefined {
  if (/^(y|yes|on|true)$/i.test(text)) return true;
  return /^(n|no|off|false)$/i.test(text) ? false : undefined;
}
