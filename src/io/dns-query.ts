// Asks the name servers directly, through Node's c-ares resolver. A query waits on a socket of the event loop and occupies no
// thread, so any number of unanswered queries leave the others alone. c-ares applies neither the hosts file nor the search
// domains to these queries; resolver-config.ts does that.

import type { Resolver } from "node:dns/promises";
import { listenForAbort } from "../base/listen-for-abort.ts";
import type { Clock } from "./clock.ts";
import { atMost } from "./delay.ts";
import { nodeDns } from "./node-modules.ts";

/**
 * Addresses (at least one), or why there are none, as a code of getaddrinfo: ENOTFOUND if the name does not exist, and
 * EAI_AGAIN if that could not be found out.
 */
export type Answer = readonly string[] | "ENOTFOUND" | "EAI_AGAIN";

export interface NameServers {
  /** The addresses of the first candidate that has any, IPv4 before IPv6. Ends when `signal` aborts, and never rejects. */
  addressesOf(candidates: readonly string[], signal: AbortSignal): Promise<Answer>;
  /** The names in the PTR records of an address. */
  namesOf(address: string): Promise<readonly string[]>;
}

/** Some name servers drop AAAA queries. After one family has addresses, the other is given this long. */
const otherFamilyMs = 500;
/** A query moves on to the next server after a second. c-ares doubles that with each round. */
const retries = { timeout: 1_000, tries: 4 };
/**
 * The search continues with the next candidate after `candidateMs`, and straight to the last one after `searchMs`. The last is
 * usually the name as it was given, which must not be lost to search domains that are silent.
 */
const candidateMs = 8_000;
const searchMs = 6_000;
const notFoundCodes: ReadonlySet<string | undefined> = new Set([
  "ENOTFOUND",
  "ENODATA",
  "EBADNAME",
]);

/** `servers` are "address" or "address:port". Default: those of the system. */
export function createNameServers(clock: Clock, servers?: readonly string[]): NameServers {
  // A new resolver reads the current list of servers, and can be cancelled without affecting other look-ups.
  const createResolver = (): Resolver => {
    const resolver = new (nodeDns().promises.Resolver)(retries);
    if (servers) resolver.setServers(servers);
    return resolver;
  };
  return {
    async addressesOf(candidates, signal) {
      let failure: Answer = "ENOTFOUND";
      const searchEndMs = clock.now() + searchMs;
      for (const [index, candidate] of candidates.entries()) {
        if (index < candidates.length - 1 && clock.now() > searchEndMs) continue;
        const query = queryBothFamilies(createResolver, candidate, clock, signal);
        const answer = (await atMost(clock, candidateMs, query)) ?? "EAI_AGAIN";
        if (typeof answer !== "string") return answer;
        if (answer === "EAI_AGAIN") failure = answer;
      }
      return failure;
    },
    namesOf: async (address) => createResolver().reverse(address),
  };
}

async function queryBothFamilies(
  createResolver: () => Resolver,
  name: string,
  clock: Clock,
  signal: AbortSignal,
): Promise<Answer> {
  if (signal.aborted) return "EAI_AGAIN";
  let resolver: Resolver | undefined;
  const cancel = (): void => resolver?.cancel();
  listenForAbort(signal, cancel);
  try {
    resolver = createResolver();
    const queries = [resolver.resolve4(name), resolver.resolve6(name)].map(toAnswer);
    const both = Promise.all(queries);
    const first = await Promise.race(queries);
    const answers =
      typeof first === "string"
        ? await both
        : ((await atMost(clock, otherFamilyMs, both)) ?? [first]);
    const addresses = answers.flatMap((answer) => (typeof answer === "string" ? [] : answer));
    if (addresses.length > 0) return addresses;
    return answers.includes("EAI_AGAIN") ? "EAI_AGAIN" : "ENOTFOUND";
  } catch {
    // c-ares cannot be set up in some sandboxes. The system resolver may still work there.
    return "EAI_AGAIN";
  } finally {
    signal.removeEventListener("abort", cancel);
    cancel();
  }
}

/** Turns the outcome of a query, or of getaddrinfo, into an answer. */
export function toAnswer(query: Promise<readonly string[]>): Promise<Answer> {
  return query.then(
    (addresses) => (addresses.length > 0 ? addresses : "ENOTFOUND"),
    ({ code }: NodeJS.ErrnoException) => (notFoundCodes.has(code) ? "ENOTFOUND" : "EAI_AGAIN"),
  );
}
