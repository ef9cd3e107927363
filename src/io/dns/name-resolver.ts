// Resolves host names so that a name which gets no answer delays neither other names nor file I/O.
//
// Node's dns.lookup calls getaddrinfo on libuv's thread pool. libuv runs such calls on at most half
// of its threads, rounded up (two by default), for the whole process and in the order of their
// arrival. A call cannot be cancelled, and it holds its thread for 10 s or more if the name server
// is silent. Two such calls therefore stop all name resolution, and in a pool of one thread a
// single call stops the disk too. A library cannot choose the size of the pool.
//
// getaddrinfo cannot simply be replaced: it alone knows names from mDNS, LDAP or a VPN, and the
// preferred order of IPv4 and IPv6. So a look-up has two steps.
//
// 1. The direct step reads the hosts file, or else asks the name servers from the event loop
//    (dns-query.ts). Where the system has no other source, that is usually the whole look-up.
// 2. The system step calls getaddrinfo, whose answer takes precedence. The direct step has shown by
//    then whether the name servers answer for this name, and so whether the call is likely to
//    block. Calls that are likely to block go to a separate lane (system-lookup.ts), where they
//    cannot delay the others.
//
// Invariant: once the direct step has addresses, the caller waits at most `systemGraceMs` more,
// whatever occupies the pool. This holds only for names that go through this class, so resolve a
// name before calling Node's `connect` or `listen`. `fetch` always resolves names on the pool.

import { isIP } from "node:net";
import { ConcurrencyLimit } from "../../base/async/concurrency-limit.ts";
import type { Clock } from "../time/clock.ts";
import { delay, waitAtMost } from "../time/delay.ts";
import type { Answer, NameServers } from "./dns-query.ts";
import {
  listedAddresses,
  listedNames,
  type ResolverFiles,
  searchCandidates,
  usesOnlyHostsAndDns,
} from "./resolver-config.ts";
import type { SystemLookup } from "./system-lookup.ts";

export interface NameResolverDependencies {
  readonly clock: Clock;
  readonly readFiles: () => ResolverFiles;
  readonly nameServers: Pick<NameServers, "addressesOf" | "namesOf">;
  readonly system: SystemLookup;
}

/** If the direct step takes longer than this, getaddrinfo is expected to block. */
const promptMs = 300;
/** How long the system resolver may take to overrule addresses from the direct step. */
const systemGraceMs = 250;
/** A look-up fails after this time, which is also glibc's default for one name server. */
const deadlineMs = 10_000;
/**
 * The forms of an IPv4 address that only inet_aton accepts, such as "0" or "127.1". getaddrinfo
 * converts them without DNS.
 */
const shortAddress = /^(?:\d+|0x[\da-f]+)(?:\.(?:\d+|0x[\da-f]+)){0,3}$/i;

export class NameResolver {
  readonly #dependencies: NameResolverDependencies;
  /**
   * Callers that ask for the same name at the same time share one look-up. Nothing is cached
   * afterwards.
   */
  readonly #forward = new Map<string, Promise<readonly string[]>>();
  readonly #reverse = new Map<string, Promise<readonly string[]>>();
  /** Each running look-up has a UDP socket, or up to four while it gets no answer. */
  readonly #limit = new ConcurrencyLimit({ maxRunning: 1_024, maxWaiting: 65_536 });

  constructor(dependencies: NameResolverDependencies) {
    this.#dependencies = dependencies;
  }

  /** Rejects as dns.lookup does, with the code ENOTFOUND or EAI_AGAIN. */
  async addressesOf(name: string): Promise<readonly string[]> {
    if (name === "") return [];
    if (isIP(name) !== 0) return [name];
    return this.#share(this.#forward, name, async () => {
      const answer = await this.#resolve(name);
      if (typeof answer !== "string") return answer;
      const details = { code: answer, syscall: "getaddrinfo", hostname: name };
      throw Object.assign(new Error(`getaddrinfo ${answer} ${name}`), details);
    });
  }

  namesOf(address: string): Promise<readonly string[]> {
    const { readFiles, nameServers } = this.#dependencies;
    return this.#share(this.#reverse, address, async () => {
      const listed = listedNames(readFiles(), address);
      return listed.length > 0 ? listed : nameServers.namesOf(address);
    });
  }

  #share(
    inFlight: Map<string, Promise<readonly string[]>>,
    key: string,
    lookUp: () => Promise<readonly string[]>,
  ): Promise<readonly string[]> {
    const result = inFlight.get(key) ?? this.#limit.run(lookUp).finally(() => inFlight.delete(key));
    inFlight.set(key, result);
    return result;
  }

  async #resolve(name: string): Promise<Answer> {
    const { clock } = this.#dependencies;
    const finished = new AbortController();
    try {
      const steps = this.#runSteps(name, finished.signal);
      return (await waitAtMost(clock, deadlineMs, steps)) ?? "EAI_AGAIN";
    } finally {
      finished.abort();
    }
  }

  async #runSteps(name: string, finished: AbortSignal): Promise<Answer> {
    const { clock, readFiles, nameServers, system } = this.#dependencies;
    if (shortAddress.test(name)) return system.addressesOf(name, { isDnsSilent: false }, finished);
    const files = readFiles();
    const listed = listedAddresses(files, name);
    const direct: Promise<Answer> =
      listed.length > 0
        ? Promise.resolve(listed)
        : nameServers.addressesOf(searchCandidates(files, name), finished);
    const prompt = await waitAtMost(clock, promptMs, direct);
    // Even a system without other sources is asked after a prompt answer that it could improve. It
    // orders the two address families, and it may resolve a name that c-ares cannot.
    if (usesOnlyHostsAndDns(files) && (prompt === undefined || isOneFamily(prompt))) return direct;

    const bySystem = system.addressesOf(name, { isDnsSilent: prompt === undefined }, finished);
    const byDirect = direct.then(async (answer) => {
      if (typeof answer === "string") return bySystem;
      await delay(clock, systemGraceMs, finished);
      return answer;
    });
    const answer = await Promise.race([bySystem, byDirect]);
    return answer === "EAI_AGAIN" ? direct : answer;
  }
}

function isOneFamily(answer: Answer): boolean {
  return typeof answer !== "string" && new Set(answer.map(isIP)).size === 1;
}
