// Compares the hash of some backed-up data with the hashes that the cluster's voters report.
//
// A backup is read from one member, and its checksums cannot show that this member's data was right.
// Only the other members can. They are asked through the client API, which etcd and every release of
// Portal serve, at the given endpoints and at the URLs that they advertise.
//
// Invariant: each voter counts once, and only in its own cluster. An address proves neither, because
// it may belong to a load balancer, or lead to another cluster from this machine.

import { firstMatch } from "../../base/async/concurrently.ts";
import { errorText } from "../../base/error-text.ts";
import type { Client } from "../../client/client.ts";
import type { ResponseHeader } from "../../client/kv/results.ts";

/** A member of the cluster, and the endpoints that the operator has given for all of them. */
export interface Source {
  readonly client: Client;
  readonly endpoints: readonly string[];
}

export interface Answer {
  readonly header: ResponseHeader;
  readonly hash: number | string;
  /** HashKV depends on the last compaction, so only hashes with the same one can be equal. */
  readonly compactRevision: number;
}

export interface Question {
  /** The last revision that the hashes cover. */
  readonly revision: number;
  /** The amount of data that a member hashes, which sets the time limit. */
  readonly sizeBytes: number;
  /** The source's answer, if it is already known. */
  readonly own?: Answer;
  /** `current` is the member's revision. */
  ask(member: Client, current: number): Promise<Answer>;
  /** Resolves to the backup's hash at that compaction. Rejects if it cannot be computed. */
  expected(compactRevision: number): Promise<Answer["hash"]>;
}

export interface Verdict {
  /** `outvoted` means that a majority of the voters agrees on other data than the backup's. */
  readonly kind: "confirmed" | "outvoted" | "undecided";
  /** The addresses of the majority, if one agrees with itself. */
  readonly urls: readonly string[];
  /** Whether any voter has the backup's data, and whether any has other data. */
  readonly isShared: boolean;
  readonly isDisputed: boolean;
  /** Whether a majority of the voters could be reached. */
  readonly hasQuorum: boolean;
  /** Explains an undecided verdict. */
  readonly reason: string;
}

/** The voters that gave the same answer. */
interface Group extends Omit<Answer, "header"> {
  readonly urls: Map<bigint, string>;
}

const minTimeoutMs = 30_000;
const minHashedBytesPerMs = 10_000;
const maxAttempts = 3;
/** The answer of a member that lacks the revision even after a linearizable read. */
const behind = { hash: "behind", compactRevision: 0 };

/** Never rejects. A member that fails or hangs does not delay a verdict that a majority can give. */
export async function askMajority(source: Source, question: Question): Promise<Verdict> {
  let poll = await new Poll(source, question).run();
  // A compaction has reached some members before the others.
  for (let attempt = 1; attempt < maxAttempts && !poll.majority && poll.isMixed; attempt++)
    poll = await new Poll(source, question).run();
  const { majority, hasQuorum } = poll;
  // The calls that a majority has made unnecessary were cancelled, and explain nothing.
  const problems = majority ? new Set<string>() : poll.problems;
  let [isShared, isDisputed] = [false, false];
  for (const { hash, compactRevision } of majority ? [majority] : poll.groups) {
    try {
      if (hash !== behind.hash && hash === (await question.expected(compactRevision)))
        isShared = true;
      else isDisputed = true;
    } catch (error) {
      problems.add(errorText(error));
    }
  }
  const isDecided = majority && (isShared || isDisputed);
  const kind = isDecided ? (isShared ? "confirmed" : "outvoted") : "undecided";
  const reason = [...(isDisputed ? ["a member has other data"] : []), ...problems].join("; ");
  const urls = [...(majority?.urls.values() ?? [])];
  return { kind, urls, isShared, isDisputed, hasQuorum, reason: reason || "too few voters answer" };
}

class Poll {
  readonly groups: Group[] = [];
  readonly problems = new Set<string>();
  readonly #source: Source;
  readonly #question: Question;
  readonly #clients: Client[] = [];
  readonly #unasked = new Set<bigint>();
  #voters: readonly bigint[] = [];

  constructor(source: Source, question: Question) {
    this.#source = source;
    this.#question = question;
  }

  get majority(): Group | undefined {
    return this.groups.find(({ urls }) => urls.size > this.#voters.length / 2);
  }

  get hasQuorum(): boolean {
    return this.#unasked.size < this.#voters.length / 2;
  }

  get isMixed(): boolean {
    return new Set(this.groups.map(({ compactRevision }) => compactRevision)).size > 1;
  }

  /** Collects answers until a majority agrees, every address has answered or the time is up. */
  async run(): Promise<this> {
    const close = () => Promise.all(this.#clients.map((client) => client.close()));
    const timer = setTimeout(close, minTimeoutMs + this.#question.sizeBytes / minHashedBytesPerMs);
    await this.#askAll().catch((error) => this.problems.add(errorText(error)));
    clearTimeout(timer);
    await close();
    return this;
  }

  async #askAll(): Promise<void> {
    const { client, endpoints } = this.#source;
    const { header, members } = await client.cluster.memberList({ serializable: true });
    const voters = members.filter(({ isLearner }) => !isLearner);
    this.#voters = voters.map(({ id }) => id);
    for (const id of this.#voters) this.#unasked.add(id);
    if (this.#question.own) this.#count(String(client.endpoints), this.#question.own);
    if (this.majority) return;
    const urls = new Set([...endpoints, ...voters.flatMap(({ clientUrls }) => clientUrls)]);
    await firstMatch([...urls], async (url) => {
      await this.#ask(url, header.clusterId).catch((error) =>
        this.problems.add(`${url}: ${errorText(error)}`),
      );
      return this.majority !== undefined;
    });
  }

  async #ask(url: string, clusterId: bigint): Promise<void> {
    const member = this.#source.client.at([url]);
    this.#clients.push(member);
    // After a linearizable read, a member has every revision that the cluster has committed.
    const { header } = await member.kv.count("\0");
    if (header.clusterId !== clusterId || !this.#unasked.delete(header.memberId)) return;
    if (header.revision < this.#question.revision) this.#count(url, { ...behind, header });
    else this.#count(url, await this.#question.ask(member, header.revision));
  }

  #count(url: string, { header: { memberId }, hash, compactRevision }: Answer): void {
    if (!this.#voters.includes(memberId)) return;
    this.#unasked.delete(memberId);
    const same = this.groups.find((g) => g.hash === hash && g.compactRevision === compactRevision);
    if (same) same.urls.set(memberId, url);
    else this.groups.push({ hash, compactRevision, urls: new Map([[memberId, url]]) });
  }
}
