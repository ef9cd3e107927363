// Polls every member's status and metrics every two seconds while the dashboard is open. Polling
// continues for ten minutes after the last request, so the plots have data when the page is
// reopened. The monitor uses the token of the most recent viewer. A member forgets a simple token when it
// restarts, or when the token has not been used there for a while. The monitor then tries its client's own
// login, which reveals nothing new, because each viewer must be allowed to read a member's status.

import { inRootContext } from "../../base/async/call-context.ts";
import { errorText } from "../../base/error-text.ts";
import {
  type HistorySample,
  historySteps,
  type Reading,
  readMetrics,
  sampleBetween,
} from "../../base/metrics/metric-samples.ts";
import type { Client, Member, MemberStatus } from "../../client/index.ts";
import { systemClock, type Timer } from "../../io/time/clock.ts";
import { isAuthError } from "../../scheduler/shared/store/auth-errors.ts";
import { releaseInMetrics, releaseInReport } from "../../wire/member-release.ts";
import {
  describeDamage,
  isRepairing,
  type RepairReport,
  readRepairReport,
} from "../../wire/repair-report.ts";
import type { ClusterTick, ClusterView, MemberSample, MemberView } from "../api.ts";
import { leaseText as idText } from "./values.ts";

const intervalMs = 2_000;
/**
 * Delay before the second poll. It is short because rates cannot be shown until there are two
 * readings.
 */
const firstIntervalMs = 400;
const maxTicks = 300;
const idleTimeoutMs = 10 * 60_000;
const pollTimeoutMs = 1_500;

export interface MonitorDependencies {
  readonly client: Client;
  /** Fetches a URL from a member as text. Rejects on failure or timeout. */
  readonly fetchText: (url: string, timeoutMs: number) => Promise<string>;
}

interface MonitoredMember {
  member: Member;
  readonly client: Client;
  status?: MemberStatus | undefined;
  problem?: string | undefined;
  /** The token of the last poll, if the member refused it. */
  refusedToken?: string | undefined;
  reading?: Reading | undefined;
  repair?: RepairReport | undefined;
  release?: string | undefined;
}

const emptySample: MemberSample = {
  reads: null,
  writes: null,
  readMs99: null,
  writeMs50: null,
  writeMs99: null,
  fsyncMs99: null,
  watchEvents: null,
  receivedBytes: null,
  sentBytes: null,
  lag: null,
  dbBytes: null,
  memoryBytes: null,
  cpu: null,
  keys: null,
  watchers: null,
};

export class ClusterMonitor {
  readonly #client: Client;
  readonly #fetchText: MonitorDependencies["fetchText"];
  readonly #members = new Map<string, MonitoredMember>();
  #ticks: ClusterTick[] = [];
  #token = "";
  #lastViewedMs = 0;
  #timer: Timer | undefined;
  #round: Promise<void> | undefined;
  #isClosed = false;
  #outage: Promise<string> | undefined;

  constructor(dependencies: MonitorDependencies) {
    this.#client = dependencies.client;
    this.#fetchText = dependencies.fetchText;
  }

  /**
   * Returns the cluster's status and the ticks later than `after`. Rejects if `token` is invalid or
   * the store is unreachable. `viewer` makes the calls that belong to this request alone.
   */
  async view(token: string, after: number, viewer = this.#client): Promise<ClusterView> {
    // A serializable read needs only one member, so the page works while there is no leader.
    const [{ header, members }, ownStatus] = await Promise.all([
      viewer.cluster.memberList({ token, serializable: true }),
      // This call authenticates the caller, because the member list does not require a valid token.
      viewer.maintenance.status({ token }),
    ]);
    this.#token = token;
    this.#lastViewedMs = systemClock.now();
    await this.#syncMembers(members);
    // A poll that is in flight may still use the previous token or list of members.
    if (!this.#timer || this.#unknownTo(token).length > 0) await this.#round;
    // An additional sample would cover only a few milliseconds, so a running monitor takes none.
    if (this.#timer) await Promise.all(this.#unknownTo(token).map((one) => pollStatus(one, token)));
    else await this.#poll();
    const monitored = [...this.#members.values()];
    const leader = leaderOf([ownStatus, ...monitored.flatMap(({ status }) => status ?? [])]);
    return {
      clusterId: idText(header.clusterId),
      revision: Math.max(
        header.revision,
        ...monitored.map(({ status }) => status?.header.revision ?? 0),
      ),
      members: monitored
        .map((one) => memberView(one, monitored, leader))
        .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true })),
      alarms: alarmsOf(monitored),
      intervalMs,
      ticks: this.#ticks.filter((tick) => tick.at > after),
    };
  }

  /**
   * Returns the metrics history that the members record themselves. Rejects in the same cases as
   * `view`.
   */
  async history(token: string, after: number, viewer = this.#client): Promise<ClusterTick[]> {
    await this.view(token, after, viewer);
    const pages = [...this.#members].map(async ([id, { client }]) => {
      const url = `${this.#metricsUrl(client.endpoints[0] ?? "")}/history`;
      return [id, await this.#fetchText(url, 2 * pollTimeoutMs).catch(() => "")] as const;
    });
    return historyTicks(await Promise.all(pages), after);
  }

  /**
   * Describes the damage at the client's endpoints, or resolves to "". No viewer can be authenticated
   * while the store is unavailable, so the text omits the findings. Concurrent calls share a request.
   */
  explainOutage(): Promise<string> {
    const explain = async (endpoint: string) => {
      const damages = (await this.#fetchRepair(endpoint))?.damages ?? [];
      return damages.map((damage) => `On ${endpoint}, ${describeDamage(damage)}.`);
    };
    this.#outage ??= Promise.all(this.#client.endpoints.map(explain)).then((sentences) => {
      this.#outage = undefined;
      return sentences.flat().join(" ");
    });
    return this.#outage;
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    this.#timer?.cancel();
    await this.#round;
    await this.#syncMembers([]);
  }

  /** Keeps one client for each current member, and closes the clients of removed members. */
  async #syncMembers(members: readonly Member[]): Promise<void> {
    const known = new Set(members.map(({ id }) => idText(id)));
    for (const member of members) {
      const id = idText(member.id);
      const monitored = this.#members.get(id);
      if (monitored && String(monitored.member.clientUrls) === String(member.clientUrls)) {
        monitored.member = member;
        continue;
      }
      await monitored?.client.close();
      // In a single-member cluster, reuse our endpoints, because the member's advertised URL may be
      // unreachable.
      const endpoints = members.length === 1 ? this.#client.endpoints : member.clientUrls;
      const client = this.#client.at(endpoints.length > 0 ? endpoints : this.#client.endpoints);
      this.#members.set(id, { member, client });
    }
    for (const [id, { client }] of this.#members) {
      if (known.has(id)) continue;
      this.#members.delete(id);
      await client.close();
    }
  }

  /** A poll that failed with another token, such as an expired one, says nothing about a member. */
  #unknownTo(token: string): MonitoredMember[] {
    const isUnknown = ({ status, problem, refusedToken = token }: MonitoredMember) =>
      !status && (problem === undefined || refusedToken !== token);
    return [...this.#members.values()].filter(isUnknown);
  }

  #poll(): Promise<void> {
    this.#timer?.cancel();
    // The poll is shared by all viewers, so it must not inherit the context of the request that
    // started it.
    this.#round ??= inRootContext(() => this.#pollAll()).finally(() => {
      this.#round = undefined;
      const isWanted = systemClock.now() - this.#lastViewedMs < idleTimeoutMs && !this.#isClosed;
      if (!isWanted) {
        // Drop the last readings, or the next rates would be averaged over the whole idle period.
        for (const monitored of this.#members.values()) monitored.reading = undefined;
      }
      this.#timer = isWanted
        ? systemClock.setTimer(
            this.#ticks.length < 2 ? firstIntervalMs : intervalMs,
            () => this.#poll(),
            {
              unref: true,
            },
          )
        : undefined;
    });
    return this.#round;
  }

  async #pollAll(): Promise<void> {
    const all = [...this.#members];
    const before = new Map(all.map(([id, { reading }]) => [id, reading]));
    await Promise.all(all.map(([, monitored]) => this.#pollMember(monitored)));
    const members: Record<string, MemberSample> = {};
    const maxApplied = maxAppliedIndex(all.map(([, monitored]) => monitored));
    for (const [id, { status, reading }] of all) {
      const last = before.get(id);
      members[id] = {
        ...emptySample,
        ...(reading && sampleBetween(last, reading)),
        ...(status && { dbBytes: status.dbSizeBytes, lag: maxApplied - status.raftAppliedIndex }),
      };
    }
    this.#ticks.push({ at: systemClock.wallNow(), members });
    if (this.#ticks.length > maxTicks) this.#ticks = this.#ticks.slice(-maxTicks);
  }

  #fetchRepair(endpoint: string): Promise<RepairReport | undefined> {
    return readRepairReport(this.#fetchText(`${this.#metricsUrl(endpoint)}/repair`, pollTimeoutMs));
  }

  /** Notes when the text arrives. Waiting for the poll's other requests first would distort all rates. */
  async #fetchMetrics(url: string): Promise<{ text: string; atMs: number }> {
    const text = await this.#fetchText(url, pollTimeoutMs);
    return { text, atMs: systemClock.now() };
  }

  #metricsUrl(endpoint: string): string {
    const scheme = /^https?:/.test(endpoint) ? "" : this.#client.tls ? "https://" : "http://";
    return `${scheme}${endpoint.replace(/\/$/, "")}/metrics`;
  }

  async #pollMember(monitored: MonitoredMember): Promise<void> {
    const pages = monitored.client.endpoints.map((endpoint) => this.#metricsUrl(endpoint));
    const repair = this.#fetchRepair(monitored.client.endpoints[0] ?? "");
    const [, metrics] = await Promise.allSettled([
      pollStatus(monitored, this.#token),
      pages[0] === undefined
        ? Promise.reject(new Error("the member has no client URL"))
        : this.#fetchMetrics(pages[0]),
    ]);
    monitored.repair = await repair;
    monitored.release = monitored.repair
      ? releaseInReport(monitored.repair)
      : releaseInMetrics(metrics.status === "fulfilled" ? metrics.value.text : "");
    monitored.reading =
      metrics.status === "fulfilled" && !isRepairing(monitored.repair)
        ? readMetrics(metrics.value.text, metrics.value.atMs)
        : undefined;
  }
}

/** Records the member's status, or the failure that the viewer's token has met. */
async function pollStatus(monitored: MonitoredMember, token: string): Promise<void> {
  const { maintenance } = monitored.client;
  const options = { timeoutMs: pollTimeoutMs };
  let failure: unknown;
  const status = await maintenance.status({ ...options, token }).catch((error: unknown) => {
    failure = error;
    return isAuthError(error) ? maintenance.status(options).catch(() => undefined) : undefined;
  });
  monitored.status = status;
  monitored.problem = status ? undefined : errorText(failure);
  monitored.refusedToken = !status && isAuthError(failure) ? token : undefined;
}

/**
 * Extracts the alarms from the members' status responses. The Alarm RPC is avoided because it goes
 * through the Raft log.
 */
function alarmsOf(all: readonly MonitoredMember[]): ClusterView["alarms"] {
  const found = new Map<string, ClusterView["alarms"][number]>();
  for (const text of all.flatMap(({ status }) => status?.errors ?? [])) {
    const [, id, alarm] = /memberID:(\d+) alarm:(\w+)/.exec(text) ?? [];
    if (id === undefined || alarm === undefined) continue;
    const member = all.find(({ member }) => String(member.id) === id)?.member.name ?? id;
    found.set(`${id} ${alarm}`, {
      member,
      memberId: idText(BigInt(id)),
      alarm: alarm.toLowerCase(),
    });
  }
  return [...found.values()];
}

function maxAppliedIndex(all: readonly MonitoredMember[]): number {
  return Math.max(0, ...all.map(({ status }) => status?.raftAppliedIndex ?? 0));
}

/**
 * Returns the leader of the highest term, if any member knows one. A partitioned member may still report
 * an earlier leader, or none.
 */
function leaderOf(statuses: readonly MemberStatus[]): bigint | undefined {
  const term = Math.max(...statuses.map(({ raftTerm }) => raftTerm));
  return statuses.find(({ raftTerm, leader }) => raftTerm === term && leader)?.leader;
}

function memberView(
  monitored: MonitoredMember,
  all: readonly MonitoredMember[],
  leader: bigint | undefined,
): MemberView {
  const { member, status, problem, refusedToken, repair, release } = monitored;
  return {
    id: idText(member.id),
    name: member.name,
    clientUrls: member.clientUrls,
    peerUrls: member.peerUrls,
    isLearner: member.isLearner,
    isLeader: leader === member.id,
    ...(problem !== undefined && { problem }),
    ...(refusedToken !== undefined && { refusesSession: true }),
    ...(repair && { repair }),
    ...(release && { release }),
    ...(status && {
      status: {
        version: status.version,
        dbBytes: status.dbSizeBytes,
        dbInUseBytes: status.dbSizeInUseBytes,
        quotaBytes: status.dbQuotaBytes,
        term: status.raftTerm,
        appliedIndex: status.raftAppliedIndex,
        lag: Math.max(0, maxAppliedIndex(all) - status.raftAppliedIndex),
        errors: status.errors,
      },
    }),
  };
}

/**
 * Merges the members' metrics histories of the last day into one tick per minute.
 * Returns the ticks later than `after`. `pages` pairs each member's id with its /metrics/history
 * response. An invalid response counts as empty, because etcd does not have that endpoint.
 */
function historyTicks(pages: readonly (readonly [string, string])[], after: number): ClusterTick[] {
  const minutes = new Map<number, Record<string, MemberSample>>();
  for (const [id, text] of pages) {
    for (const { at, ...sample } of samplesIn(text)) {
      if (at > after) minutes.set(at, { ...minutes.get(at), [id]: { ...sample, lag: null } });
    }
  }
  return [...minutes].map(([at, members]) => ({ at, members })).sort((a, b) => a.at - b.at);
}

function samplesIn(text: string): readonly HistorySample[] {
  try {
    const samples: HistorySample[] = JSON.parse(text).samples.slice(-historySteps);
    return samples.filter((sample) =>
      Object.values(sample).every((value) => value === null || typeof value === "number"),
    );
  } catch {
    return [];
  }
}
