// Asks all members of a cluster for their load.
//
// An address does not identify a member. An advertised URL can be unreachable from here, or lead to
// another member or cluster, as localhost does outside a container. The collector therefore asks the
// given endpoints as well as the advertised URLs, and identifies each answer by its header.
//
// It keeps connections and the member list between calls, but no counts and no token that was passed
// to it, so several users can share one collector.

import { anySignal } from "../../base/async/abort.ts";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { escapeLine } from "../../base/text/escape-controls.ts";
import type { Client } from "../../client/client.ts";
import type { Member, MemberList } from "../../client/cluster.ts";
import { hasReason, isDeadlineExceeded, isUnavailable } from "../../client/errors.ts";
import type { MemberLoad } from "../../client/maintenance.ts";
import { systemClock } from "../../io/time/clock.ts";
import { settlesWithin } from "../../io/time/delay.ts";
import type { LoadReport } from "./load-report.ts";
import { type MergeOptions, mergeLoads, nameText } from "./merge-loads.ts";

export interface CollectOptions extends MergeOptions {
  readonly windowMs: number;
  /** The time limit of each call. */
  readonly timeoutMs: number;
  /** How long to wait for the other members after the first report. */
  readonly graceMs?: number;
  /** Replaces the client's own credentials. */
  readonly token?: string;
  readonly signal?: AbortSignal;
}

interface Discovery extends MemberList {
  /** The given endpoint that returned the list. */
  readonly endpoint: string;
  /** The token of the client's own login. Sharing it saves a password check on every member. */
  readonly ownToken: string | undefined;
}

const defaultGraceMs = 1_500;
/** A gRPC proxy lists the proxies instead of the members, and no cluster ID. */
const hiddenByProxy = {
  name: "any other member",
  problem: "the endpoint is a gRPC proxy; pass a member's address to see all",
};

export class LoadCollector implements AsyncDisposable {
  readonly #client: Client;
  readonly #clients = new Map<string, Client>();
  #discovery: Discovery | undefined;

  /** `client` supplies the endpoints, credentials and TLS settings. The caller must close it. */
  constructor(client: Client) {
    this.#client = client;
  }

  /** Rejects if the credentials are refused, or if no endpoint has ever listed the members. */
  async collect(options: CollectOptions): Promise<LoadReport> {
    const finished = new AbortController();
    const either = anySignal([options.signal, finished.signal]);
    try {
      const round = { graceMs: defaultGraceMs, ...options, signal: either.signal };
      const discovery = await this.#discover(round);
      const { loads, problems } = await this.#askAll(discovery, round);
      const nameOf = (id: bigint) =>
        nameText(discovery.members.find((member) => member.id === id)?.name || id.toString(16));
      const missing = discovery.members
        .filter(({ id }) => !loads.has(id))
        .map((member) => ({
          name: nameOf(member.id),
          problem: problemOf(member, discovery, problems),
        }));
      const older = [...loads].filter(([, load]) => !load.namesKeys && !load.onlyOwn);
      return {
        ...(older.length > 0 && { withoutKeys: older.map(([id]) => nameOf(id)).sort() }),
        at: systemClock.wallNow(),
        members: [...loads.keys()].map(nameOf).sort(),
        missing:
          discovery.header.clusterId === 0n && loads.size > 0
            ? [hiddenByProxy]
            : missing.sort((a, b) => a.name.localeCompare(b.name)),
        ...mergeLoads([...loads.values()], options),
      };
    } finally {
      finished.abort();
      either.dispose();
    }
  }

  close(): Promise<void> {
    return this.#keepOnly(new Map());
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Takes the first list that an endpoint returns, or the previous list if none is reachable. */
  async #discover({ token, signal, timeoutMs, graceMs }: Round): Promise<Discovery> {
    const lists = this.#client.endpoints.map(async (endpoint) => {
      const client = this.#clientAt(endpoint);
      const list = await client.cluster.memberList({
        // A serializable list needs no quorum.
        serializable: true,
        signal,
        timeoutMs: this.#discovery ? graceMs : timeoutMs,
        ...(token !== undefined && { token }),
      });
      return { ...list, endpoint, ownToken: client.currentToken };
    });
    this.#discovery = await Promise.any(lists).catch(({ errors }: AggregateError) => {
      const refusal = errors.find((error) => !isOutage(error));
      if (refusal || !this.#discovery) throw refusal ?? errors[0];
      return this.#discovery;
    });
    return this.#discovery;
  }

  /** Returns the reports by member ID, and for each address why its member may have none. */
  async #askAll({ header, members, ownToken }: Discovery, round: Round) {
    const urls = [...members.flatMap(({ clientUrls }) => clientUrls), ...this.#client.endpoints];
    const endpoints = new Map(urls.map((url) => [addressOf(url), url]));
    await this.#keepOnly(endpoints);
    const loads = new Map<bigint, MemberLoad>();
    const problems = new Map<string, string>();
    const [first, complete] = [withResolvers<void>(), withResolvers<void>()];
    const calls = [...endpoints].map(async ([address, url]) => {
      try {
        const load = await readLoad(this.#clientAt(url), round, ownToken);
        // The member list of a gRPC proxy has no cluster ID.
        const isForeign = header.clusterId !== 0n && load.header.clusterId !== header.clusterId;
        problems.set(address, `${url} leads to another ${isForeign ? "cluster" : "member"}`);
        if (isForeign) return;
        loads.set(load.header.memberId, load);
        first.resolve();
        if (members.every(({ id }) => loads.has(id))) complete.resolve();
      } catch (error) {
        problems.set(address, describeFailure(error));
      }
    });
    const done = Promise.race([complete.promise, Promise.all(calls)]);
    await Promise.race([first.promise, done]);
    await settlesWithin(systemClock, round.graceMs, done);
    return { loads, problems };
  }

  #clientAt(endpoint: string): Client {
    const client = this.#clients.get(addressOf(endpoint)) ?? this.#client.at([endpoint]);
    this.#clients.set(addressOf(endpoint), client);
    return client;
  }

  async #keepOnly(addresses: ReadonlyMap<string, unknown>): Promise<void> {
    const unused = [...this.#clients].filter(([address]) => !addresses.has(address));
    for (const [address] of unused) this.#clients.delete(address);
    await Promise.all(unused.map(([, client]) => client.close()));
  }
}

type Round = CollectOptions & { readonly graceMs: number; readonly signal: AbortSignal };

/** A member that has restarted does not know the shared token, so its client then logs in itself. */
async function readLoad(
  client: Client,
  { windowMs, timeoutMs, signal, token }: Round,
  sharedToken: string | undefined,
): Promise<MemberLoad> {
  const read = (token?: string) =>
    client.maintenance.load({ windowMs, timeoutMs, signal, ...(token !== undefined && { token }) });
  if (token !== undefined || client.currentToken !== undefined) return read(token);
  try {
    return await read(sharedToken);
  } catch (error) {
    if (!hasReason(error, "invalidAuthToken")) throw error;
    return read();
  }
}

/** Reports whether a later attempt may succeed without any action by the user. */
function isOutage(error: unknown): boolean {
  return isUnavailable(error) || isDeadlineExceeded(error);
}

function addressOf(endpoint: string): string {
  return endpoint.replace(/^https?:\/\//, "");
}

function problemOf(
  { id, clientUrls }: Member,
  { header, endpoint }: Discovery,
  problems: ReadonlyMap<string, string>,
): string {
  if (clientUrls.length === 0) return "it has not started";
  // A failure at an address that is known to work is more informative.
  const urls = id === header.memberId ? [endpoint, ...clientUrls] : clientUrls;
  const problem = urls.map((url) => problems.get(addressOf(url))).find(Boolean);
  return escapeLine(problem ?? `no response from ${clientUrls.join(", ")}`);
}

function describeFailure(error: unknown): string {
  if (hasReason(error, "unimplemented"))
    return "it runs etcd or an older Portal, which do not report load";
  if (hasReason(error, "invalidAuthToken"))
    return "it does not know your token, for example after a restart; sign in again to include it";
  return (error as Error).message;
}
