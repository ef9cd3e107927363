// Chooses the member that a backup reads from. Each attempt uses one member, because a snapshot
// cannot continue on another one, and because a backup's verdict must be traced to its source.
//
// A new directory has no chain that would expose an endpoint of the wrong cluster, and that cluster
// would confirm its own backup. The endpoints are therefore compared with each other first.

import type { Client } from "../../client/client.ts";
import { isDeadlineExceeded, isUnavailable, PortalError } from "../../client/errors.ts";
import { BackupError, NoQuorumError, SourceError } from "./backup-errors.ts";
import type { Source } from "./majority.ts";

/** The results of contacting the endpoints during one call of `use`. */
interface Findings {
  readonly failures: Map<string, PortalError | SourceError>;
  /** An endpoint that answers, if none of those has a leader. */
  survivor?: string | undefined;
}

export class Sources {
  readonly #note: (line: string, hint?: string) => void;
  /** The last source that worked. While it does, the others cannot delay a round. */
  #preferred: string | undefined;

  constructor(note: (line: string, hint?: string) => void) {
    this.#note = note;
  }

  /**
   * Calls `use` for one endpoint of `cluster` after the other, until one is not at fault. A majority
   * that outvotes a source is tried too. If every source fails, the error gives each one's reason.
   */
  async use<Result>(cluster: Client, use: (source: Source) => Promise<Result>): Promise<Result> {
    const { endpoints } = cluster;
    const findings: Findings = { failures: new Map() };
    // A survey then follows only a failure, to explain it and to find other sources.
    const known = this.#preferred ?? (endpoints.length === 1 ? endpoints[0] : undefined);
    const candidates = new Set(known ? [known] : await survey(cluster, findings));
    for (const endpoint of candidates) {
      await using client = cluster.at([endpoint]);
      try {
        const result = await use({ client, endpoints });
        for (const [skipped, error] of findings.failures) {
          const hint = error instanceof SourceError ? error.hint : undefined;
          this.#note(`warning: used ${endpoint} instead of ${skipped}: ${error.message}`, hint);
        }
        this.#preferred = endpoint;
        return result;
      } catch (error) {
        if (!(error instanceof PortalError || error instanceof SourceError)) throw error;
        this.#preferred = undefined;
        const others = endpoint === known ? await survey(cluster, findings) : [];
        const majority = error instanceof SourceError ? error.urls : [];
        findings.failures.set(endpoint, error);
        for (const url of [...others, ...majority]) candidates.add(url);
      }
    }
    throw failureOf(findings);
  }
}

/** Returns true if waiting for the cluster may resolve the error. */
export function isOutage(error: unknown): boolean {
  return error instanceof NoQuorumError || isUnavailable(error) || isDeadlineExceeded(error);
}

/**
 * Resolves to the endpoints that answer for the intended cluster. If several clusters answer, that
 * is the one with more than half of all endpoints. Rejects if there is no such cluster.
 */
async function survey(cluster: Client, findings: Findings): Promise<string[]> {
  const { failures } = findings;
  const endpoints = [...new Set(cluster.endpoints)];
  const ask = async (endpoint: string) => {
    await using client = cluster.at([endpoint]);
    try {
      const { header, leader, isLearner } = await client.maintenance.status();
      return [{ endpoint, leader, isLearner, id: header.clusterId.toString(16) }];
    } catch (error) {
      if (!(error instanceof PortalError)) throw error;
      failures.set(endpoint, error);
      return [];
    }
  };
  const answers = (await Promise.all(endpoints.map(ask))).flat();
  // A learner is the last resort. It sends a snapshot, but neither changes nor the list of voters.
  answers.sort((a, b) => Number(a.isLearner) - Number(b.isLearner));
  if (answers.every(({ leader }) => leader === 0n)) findings.survivor = answers[0]?.endpoint;
  const ids = [...new Set(answers.map(({ id }) => id))];
  const membersOf = (id?: string) => answers.flatMap((one) => (one.id === id ? one.endpoint : []));
  const chosen = ids.find((id) => ids.length === 1 || membersOf(id).length > endpoints.length / 2);
  const hint = "pass the members of one cluster in --endpoints";
  if (chosen === undefined && ids.length > 0) {
    const clusters = ids.map((id) => `${id} at ${membersOf(id).join(", ")}`).join("; ");
    throw new BackupError(`the endpoints belong to different clusters: ${clusters}`, hint);
  }
  for (const { endpoint, id } of answers.filter(({ id }) => id !== chosen))
    failures.set(endpoint, new SourceError(`it belongs to cluster ${id}, not ${chosen}`, hint));
  return membersOf(chosen);
}

/** An endpoint that is down must not hide what the running ones have answered. */
function failureOf({ failures, survivor }: Findings): unknown {
  const errors = [...failures.values()];
  const reasons = Array.from(failures, ([endpoint, { message }]) => `\n  ${endpoint}: ${message}`);
  // The order is fixed, because a waiting command logs a message only if it has changed.
  reasons.sort();
  const main = errors.find((error) => !isOutage(error)) ?? errors[0];
  // etcd 3.4 reports a read that has timed out as UNKNOWN, so the status code does not decide.
  if (survivor !== undefined && main instanceof PortalError) {
    return new NoQuorumError(
      `no quorum: ${survivor} has no leader, so nothing was saved${reasons.join("")}`,
      `start the other members; meanwhile, \`portal snapshot save FILE --endpoints=${survivor}\` saves that member's data, and --data-dir a stopped member's`,
    );
  }
  if (main === undefined || errors.every(({ message }) => message === main.message)) return main;
  const message = `no endpoint can be backed up${reasons.join("")}`;
  if (main instanceof SourceError) return new SourceError(message, main.hint);
  return new PortalError(main.code, message, { reason: main.reason, cause: main.cause });
}
