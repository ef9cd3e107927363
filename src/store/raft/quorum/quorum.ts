// Quorum arithmetic for votes and commit indexes, in simple and joint configurations. An empty set
// of voters agrees to everything, so a simple configuration can be treated as a joint one with no
// outgoing voters.

/**
 * The outcome of a vote. It is `pending` while the outstanding votes can still decide it either
 * way.
 */
export type VoteResult = "pending" | "lost" | "won";

/** A voter that has acknowledged the log up to `match`. */
export interface Acknowledged {
  readonly match: number;
}

/**
 * Returns the greatest index that a majority of `peers` has acknowledged, or Infinity if there are
 * no peers. It does not allocate, because it runs on every acknowledgement that the leader
 * receives.
 */
export function majorityMatch(peers: readonly Acknowledged[]): number {
  const count = peers.length;
  if (count === 0) return Number.POSITIVE_INFINITY;
  const a = (peers[0] as Acknowledged).match;
  if (count === 1) return a;
  const b = (peers[1] as Acknowledged).match;
  if (count === 2) return Math.min(a, b);
  if (count === 3) {
    const c = (peers[2] as Acknowledged).match;
    return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
  }
  return majorityMatchOfMany(peers);
}

/** Tries each peer's match index and keeps the greatest one that a majority has reached. */
function majorityMatchOfMany(peers: readonly Acknowledged[]): number {
  const needed = majorityOf(peers.length);
  let best = 0;
  for (let i = 0; i < peers.length; i++) {
    const candidate = (peers[i] as Acknowledged).match;
    if (candidate <= best) continue;
    let reached = 0;
    for (let k = 0; k < peers.length; k++) {
      if ((peers[k] as Acknowledged).match >= candidate) reached++;
    }
    if (reached >= needed) best = candidate;
  }
  return best;
}

/**
 * Returns the greatest index that a majority of `voters` has acknowledged. A voter missing from
 * `acknowledged` counts as 0.
 */
export function majorityIndex(
  voters: readonly bigint[],
  acknowledged: ReadonlyMap<bigint, number>,
): number {
  return majorityMatch(voters.map((id) => ({ match: acknowledged.get(id) ?? 0 })));
}

/**
 * Returns the greatest index that majorities of both the incoming and the outgoing voters have
 * acknowledged.
 */
export function jointIndex(
  incoming: readonly bigint[],
  outgoing: readonly bigint[],
  acknowledged: ReadonlyMap<bigint, number>,
): number {
  return Math.min(majorityIndex(incoming, acknowledged), majorityIndex(outgoing, acknowledged));
}

/** Returns the outcome of a vote among `voters`. A voter missing from `votes` has not voted yet. */
export function majorityVote(
  voters: readonly bigint[],
  votes: ReadonlyMap<bigint, boolean>,
): VoteResult {
  if (voters.length === 0) return "won";
  const needed = majorityOf(voters.length);
  let granted = 0;
  let outstanding = 0;
  for (const id of voters) {
    const vote = votes.get(id);
    if (vote === undefined) outstanding++;
    else if (vote) granted++;
  }
  if (granted >= needed) return "won";
  return granted + outstanding >= needed ? "pending" : "lost";
}

/**
 * Returns the outcome of a joint vote. It is won when both majorities grant it, and lost as soon as
 * either cannot.
 */
export function jointVote(
  incoming: readonly bigint[],
  outgoing: readonly bigint[],
  votes: ReadonlyMap<bigint, boolean>,
): VoteResult {
  return jointResult(majorityVote(incoming, votes), majorityVote(outgoing, votes));
}

function jointResult(one: VoteResult, other: VoteResult): VoteResult {
  if (one === "lost" || other === "lost") return "lost";
  return one === "won" && other === "won" ? "won" : "pending";
}

/** Returns the size of a majority of `count` voters. */
export function majorityOf(count: number): number {
  return Math.floor(count / 2) + 1;
}
