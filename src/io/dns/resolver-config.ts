// Reads the machine's resolver files: hosts(5), resolv.conf(5) and nsswitch.conf(5). The files are
// read again for every look-up, as the C library does, so a change takes effect at once. They are
// read synchronously because they are small and local, and a look-up must not wait for a thread
// pool that is busy with a slow disk.

import { isIP } from "node:net";
import { canonicalAddress } from "../../base/text/address.ts";
import { nodeFs, nodeOs } from "../node-modules.ts";
import { readEnvironment } from "../platform/environment.ts";
import { platform } from "../platform/platform.ts";

/** The contents of each file, or undefined if it cannot be read. */
export interface ResolverFiles {
  readonly hosts: string | undefined;
  readonly resolvConf: string | undefined;
  /**
   * Also undefined on systems other than Linux, whose resolvers have sources that no file lists.
   */
  readonly nsswitchConf: string | undefined;
}

export function readResolverFiles(): ResolverFiles {
  const env = readEnvironment();
  const hosts = readText(platform.hostsPath());
  if (platform.resolver === "none")
    return { hosts, resolvConf: undefined, nsswitchConf: undefined };
  // The last line of each kind wins. The order therefore lets the file override the default, and
  // the environment override the file.
  const resolvConf = [
    `search ${nodeOs().hostname().split(".").slice(1).join(".")}`,
    readText("/etc/resolv.conf") ?? "",
    env.LOCALDOMAIN === undefined ? "" : `search ${env.LOCALDOMAIN}`,
    `options ${env.RES_OPTIONS ?? ""}`,
  ].join("\n");
  return {
    hosts,
    resolvConf,
    // Without this file, glibc and musl use the hosts file and DNS.
    nsswitchConf:
      platform.resolver === "nsswitch.conf"
        ? readText("/etc/nsswitch.conf", "hosts: files dns")
        : undefined,
  };
}

/**
 * Returns the addresses that the hosts file lists for a name, in file order. As in Go's resolver, a
 * trailing dot makes no difference.
 */
export function listedAddresses({ hosts }: ResolverFiles, name: string): string[] {
  const plain = (text: string) => text.toLowerCase().replace(/(?<=.)\.$/, "");
  const wanted = plain(name);
  const addresses = hostsEntries(hosts, wanted)
    .filter(({ names }) => names.some((one) => plain(one) === wanted))
    .map(({ address }) => address);
  // The hosts file of Windows does not list this name, and it must not be sent to a name server
  // (RFC 6761).
  if (addresses.length === 0 && wanted === "localhost") return ["127.0.0.1", "::1"];
  return [...new Set(addresses)];
}

/** Returns the names that the hosts file lists for an address. */
export function listedNames({ hosts }: ResolverFiles, address: string): string[] {
  const wanted = canonicalAddress(address);
  // An IPv6 address has many spellings, so its text cannot select the lines.
  return hostsEntries(hosts, wanted.includes(":") ? ":" : wanted)
    .filter((entry) => canonicalAddress(entry.address) === wanted)
    .flatMap(({ names }) => names);
}

/**
 * Returns the fully qualified names to query, in order: `name` itself, and `name` in each search
 * domain.
 */
export function searchCandidates({ resolvConf }: ResolverFiles, name: string): string[] {
  if (name.endsWith(".")) return [name];
  let domains: readonly string[] = [];
  let ndots = 1;
  for (const line of resolvConf?.split("\n") ?? []) {
    const [keyword, ...values] = wordsOf(line.replace(/;.*/, ""));
    if (keyword === "search" || keyword === "domain") domains = values;
    if (keyword !== "options") continue;
    for (const value of values) ndots = Number(/^ndots:(\d+)$/.exec(value)?.[1] ?? ndots);
  }
  const searched = domains.map((domain) => `${name}.${domain}`.replace(/\.+$/, ""));
  const isTriedFirst = name.split(".").length > ndots;
  return [...new Set(isTriedFirst ? [name, ...searched] : [...searched, name])];
}

/**
 * Returns true if the system resolver reads the hosts file, then queries DNS, and has no other
 * source.
 */
export function usesOnlyHostsAndDns({ hosts, nsswitchConf }: ResolverFiles): boolean {
  const sources = /^\s*hosts:(.*)$/m.exec(nsswitchConf ?? "")?.[1] ?? "";
  return hosts !== undefined && wordsOf(sources).join(" ") === "files dns";
}

/**
 * Parses only the lines that contain `text`: a hosts file that blocks advertisements has a hundred
 * thousand others.
 */
function hostsEntries(hosts = "", text: string): { address: string; names: string[] }[] {
  const lines = new RegExp(`^.*${text.replace(/[^\w]/g, "\\$&")}.*`, "gim");
  return (hosts.match(lines) ?? [])
    .map(wordsOf)
    .map(([address = "", ...names]) => ({ address, names }))
    .filter(({ address }) => isIP(address) !== 0);
}

function wordsOf(line: string): string[] {
  return line.replace(/#.*/, "").match(/\S+/g) ?? [];
}

function readText(path: string, whenMissing?: string): string | undefined {
  try {
    return nodeFs().readFileSync(path, "latin1");
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "ENOENT" ? whenMissing : undefined;
  }
}
