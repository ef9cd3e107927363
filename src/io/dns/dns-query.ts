// Queries the name servers directly, through Node's c-ares resolver. A query waits on a socket in
// the event loop and occupies no thread, so unanswered queries do not delay others. c-ares applies
// neither the hosts file nor the search domains to these queries. resolver-config.ts handles both.

import type { SrvRecord } from "node:dns";
import type { Resolver } from "node:dns/promises";
import { anySignal, listenForAbort, stopListening } from "../../base/async/abort.ts";
import { nodeDns } from "../node-modules.ts";
import type { Clock, Timer } from "../time/clock.ts";
import { waitAtMost } from "../time/delay.ts";

/**
 * At least one address or other record, or a getaddrinfo error code: ENOTFOUND if the name does not exist, and
 * EAI_AGAIN for a temporary failure.
 */
export type Answer<Item = string> = readonly Item[] | "ENOTFOUND" | "EAI_AGAIN";

/** Asks one resolver about one name. */
type Query<Item> = (resolver: Resolver, name: string) => Promise<Answer<Item>>;

export interface NameServers {
  /**
   * Returns the addresses of the first candidate that has any, IPv4 before IPv6. Resolves early if
   * `signal` aborts, and never rejects.
   */
  addressesOf(candidates: readonly string[], signal: AbortSignal): Promise<Answer>;
  /** Like `addressesOf`, but for SRV records. */
  servicesOf(candidates: readonly string[], signal: AbortSignal): Promise<Answer<SrvRecord>>;
  /** Returns the names in the PTR records of an address. */
  namesOf(address: string): Promise<readonly string[]>;
}

/**
 * Some name servers drop AAAA queries. After a name's IPv4 addresses have arrived, the IPv6 ones
 * are given this long.
 */
const ipv6GraceMs = 500;
/**
 * Each attempt uses glibc's timeout, but the next attempt starts concurrently after
 * `nextAttemptMs`.
 */
const attemptOptions = { timeout: 5_000, tries: 1 };
const nextAttemptMs = 1_000;
const maxAttempts = 4;
/**
 * The search moves to the next candidate after `candidateMs`, and skips to the last one after
 * `searchMs`. The last candidate is usually the original name, which must be tried even if the
 * search domains never answer.
 */
const candidateMs = 8_000;
const searchMs = 6_000;
const notFoundCodes: ReadonlySet<string | undefined> = new Set([
  "ENOTFOUND",
  "ENODATA",
  "EBADNAME",
]);

/** Each of `servers` is "address" or "address:port". The default is the system's name servers. */
export function createNameServers(clock: Clock, servers?: readonly string[]): NameServers {
  // A new resolver reads the current list of servers, and can be cancelled without affecting other
  // look-ups.
  const createResolver = (attempt: number): Resolver => {
    const resolver = new (nodeDns().promises.Resolver)(attemptOptions);
    if (servers) resolver.setServers(servers);
    const all = resolver.getServers();
    const first = attempt % all.length;
    if (first > 0) resolver.setServers(all.slice(first));
    return resolver;
  };
  const search = async <Item>(
    candidates: readonly string[],
    signal: AbortSignal,
    query: Query<Item>,
  ): Promise<Answer<Item>> => {
    let failure: Answer<Item> = "ENOTFOUND";
    const searchEndMs = clock.now() + searchMs;
    for (const [index, candidate] of candidates.entries()) {
      if (index < candidates.length - 1 && clock.now() > searchEndMs) continue;
      const asking = queryServers(createResolver, (one) => query(one, candidate), clock, signal);
      const answer = (await waitAtMost(clock, candidateMs, asking)) ?? "EAI_AGAIN";
      if (typeof answer !== "string") return answer;
      if (answer === "EAI_AGAIN") failure = answer;
    }
    return failure;
  };
  return {
    addressesOf: (candidates, signal) =>
      search(candidates, signal, (resolver, name) => queryBothFamilies(resolver, name, clock)),
    servicesOf: (candidates, signal) =>
      search(candidates, signal, (resolver, name) => toAnswer(resolver.resolveSrv(name))),
    async namesOf(address) {
      const resolver = new (nodeDns().promises.Resolver)();
      if (servers) resolver.setServers(servers);
      return resolver.reverse(address);
    },
  };
}

/**
 * Asks the servers in turn, and resolves with the first definite answer. Earlier attempts stay open
 * meanwhile. The retries of c-ares are no substitute: they discard an answer that arrives after the
 * query has been repeated, so a slow server never succeeds, and they take one server's SERVFAIL or
 * REFUSED as final.
 */
function queryServers<Item>(
  createResolver: (attempt: number) => Resolver,
  query: (resolver: Resolver) => Promise<Answer<Item>>,
  clock: Clock,
  callerSignal: AbortSignal,
): Promise<Answer<Item>> {
  const answered = new AbortController();
  const { signal, dispose } = anySignal([callerSignal, answered.signal]);
  let timer: Timer | undefined;
  let [started, failed] = [0, 0];
  return new Promise<Answer<Item>>((resolve) => {
    const startNext = (): void => {
      timer?.cancel();
      if (started === maxAttempts) return;
      const attempt = started++;
      timer = clock.setTimer(nextAttemptMs, startNext);
      void queryOnce(() => createResolver(attempt), query, signal).then((answer) => {
        if (answer !== "EAI_AGAIN" || signal.aborted || ++failed === maxAttempts) resolve(answer);
        else startNext();
      });
    };
    startNext();
  }).finally(() => {
    timer?.cancel();
    answered.abort();
    dispose();
  });
}

async function queryOnce<Item>(
  createResolver: () => Resolver,
  query: (resolver: Resolver) => Promise<Answer<Item>>,
  signal: AbortSignal,
): Promise<Answer<Item>> {
  if (signal.aborted) return "EAI_AGAIN";
  let resolver: Resolver | undefined;
  const cancel = (): void => resolver?.cancel();
  listenForAbort(signal, cancel);
  try {
    resolver = createResolver();
    return await query(resolver);
  } catch {
    // c-ares cannot be set up in some sandboxes. The system resolver may still work there.
    return "EAI_AGAIN";
  } finally {
    stopListening(signal, cancel);
    cancel();
  }
}

async function queryBothFamilies(resolver: Resolver, name: string, clock: Clock): Promise<Answer> {
  const ipv6Query = toAnswer(resolver.resolve6(name));
  const ipv4 = await toAnswer(resolver.resolve4(name));
  const ipv6 = await (typeof ipv4 === "string"
    ? ipv6Query
    : waitAtMost(clock, ipv6GraceMs, ipv6Query));
  const answers = [ipv4, ipv6 ?? "EAI_AGAIN"] as const;
  const addresses = answers.flatMap((answer) => (typeof answer === "string" ? [] : answer));
  if (addresses.length > 0) return addresses;
  return answers.includes("EAI_AGAIN") ? "EAI_AGAIN" : "ENOTFOUND";
}

/** Turns the outcome of a query, or of getaddrinfo, into an answer. */
export function toAnswer<Item>(query: Promise<readonly Item[]>): Promise<Answer<Item>> {
  return query.then(
    (items) => (items.length > 0 ? items : "ENOTFOUND"),
    ({ code }: NodeJS.ErrnoException) => (notFoundCodes.has(code) ? "ENOTFOUND" : "EAI_AGAIN"),
  );
}
