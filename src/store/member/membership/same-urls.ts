// Compares two lists of URLs. They match if they are textually equal or if their host names resolve
// to the same addresses.

import { errorText } from "../../../base/error-text.ts";
import {
  canonicalAddress,
  formatAddress,
  isHostName,
  parseAddress,
  splitScheme,
} from "../../../base/text/address.ts";

type LookUpHost = (name: string) => Promise<string>;

export async function sameUrls(
  left: readonly string[],
  right: readonly string[],
  lookUpHost: LookUpHost,
): Promise<boolean> {
  return (await describeUrlMismatch(left, right, lookUpHost)) === undefined;
}

/** Returns true if the lists are equal without resolving any host name. */
export function sameUrlTexts(left: readonly string[], right: readonly string[]): boolean {
  return left.length === right.length && firstDifference(left, right) === undefined;
}

/** Returns etcd's description of how the lists differ, or undefined if they match. */
export async function describeUrlMismatch(
  left: readonly string[],
  right: readonly string[],
  lookUpHost: LookUpHost,
): Promise<string | undefined> {
  if (left.length !== right.length) return `len(${quoted(left)}) != len(${quoted(right)})`;
  if (firstDifference(left, right) === undefined) return undefined;
  try {
    const [a, b] = await Promise.all([resolved(left, lookUpHost), resolved(right, lookUpHost)]);
    const pair = firstDifference(a, b);
    return pair && `resolved urls: ${JSON.stringify(pair[0])} != ${JSON.stringify(pair[1])}`;
  } catch (error) {
    // A host name that cannot be resolved counts as a mismatch.
    return errorText(error);
  }
}

function firstDifference(
  left: readonly string[],
  right: readonly string[],
): readonly [string, string] | undefined {
  const [a, b] = [left, right].map((urls) => urls.map(normalized).sort()) as [string[], string[]];
  const at = a.findIndex((url, i) => url !== b[i]);
  return at < 0 ? undefined : [a[at] as string, b[at] as string];
}

function quoted(urls: readonly string[]): string {
  return `[${urls.map((url) => JSON.stringify(url)).join(" ")}]`;
}

/**
 * Returns the URL with its host in canonical form. Unix socket paths are left unchanged, because
 * they are case-sensitive.
 */
function normalized(url: string): string {
  const { scheme, rest } = splitScheme(url);
  const address = parseAddress(rest);
  if (!scheme.startsWith("http") || typeof address === "string") return url;
  return `${scheme}://${formatAddress(canonicalAddress(address.host.toLowerCase()), address.port)}`;
}

function resolved(urls: readonly string[], lookUpHost: LookUpHost): Promise<string[]> {
  return Promise.all(
    urls.map(async (url) => {
      const { scheme, rest } = splitScheme(url);
      const address = parseAddress(rest);
      if (!scheme.startsWith("http") || typeof address === "string") return url;
      const { host, port } = address;
      if (host === "localhost" || !isHostName(host)) return url;
      return `${scheme}://${formatAddress(await lookUpHost(host), port)}`;
    }),
  );
}
