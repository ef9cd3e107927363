// Parses JSON integers exactly over the full 64-bit range. 5, 5.0, 50e-1 and "5" are all accepted.
// Fractions and values out of range are rejected.

export interface IntegerRange {
  readonly min: bigint;
  readonly max: bigint;
}

export const integerRanges: Readonly<
  Record<"int32" | "int64" | "uint32" | "uint64", IntegerRange>
> = {
  int32: { min: -(2n ** 31n), max: 2n ** 31n - 1n },
  int64: { min: -(2n ** 63n), max: 2n ** 63n - 1n },
  uint32: { min: 0n, max: 2n ** 32n - 1n },
  uint64: { min: 0n, max: 2n ** 64n - 1n },
};

/** Maximum number of decimal digits in a 64-bit integer. */
const maxDigits = 20;

/** Returns the value of a JSON number, or undefined if it is not an integer within `range`. */
export function parseInteger(text: string, range: IntegerRange): bigint | undefined {
  const parts = /^(-?)(0|[1-9][0-9]*)(?:\.([0-9]+))?(?:[eE]([+-]?[0-9]*))?$/.exec(text);
  if (parts === null) return undefined;
  const [, sign = "", whole = "", fraction = "", exponent = ""] = parts;
  const digits = shift(whole === "0" ? "" : whole, trimZeros(fraction), exponent);
  if (digits === undefined || digits.length > maxDigits) return undefined;
  const value = BigInt(`0${digits}`) * (sign === "-" ? -1n : 1n);
  return value >= range.min && value <= range.max ? value : undefined;
}

/**
 * Returns the digits of `whole.fraction` × 10^exponent, or undefined if the result is not an
 * integer or is too long.
 */
function shift(whole: string, fraction: string, exponentText: string): string | undefined {
  if (whole === "" && fraction === "") return "";
  const exponent = exponentText === "" ? 0 : Number(exponentText);
  if (!Number.isSafeInteger(exponent) || Math.abs(exponent) >= 2 ** 31) return undefined;
  if (exponent >= 0) {
    if (fraction.length > exponent || whole.length + exponent > maxDigits) return undefined;
    return whole + fraction + "0".repeat(exponent - fraction.length);
  }
  const kept = whole.length + exponent;
  if (fraction !== "" || kept < 0 || /[^0]/.test(whole.slice(kept))) return undefined;
  return whole.slice(0, kept);
}

function trimZeros(fraction: string): string {
  let end = fraction.length;
  while (end > 0 && fraction.charCodeAt(end - 1) === 0x30) end--;
  return fraction.slice(0, end);
}
