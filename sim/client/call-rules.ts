// The model of the client's guarantees under faults. It compares the calls of all programs with the
// changes that the members have applied, and knows nothing about requests, retries or caches.
//
// No search is needed. The calls on a key are visited in call order, and each takes the earliest
// position in the key's timeline that explains its answer and follows the calls that it must follow.
// If that position is after the call's return, then no other assignment would fit either.

import type { ObservedEvent, Report } from "../checkers/history.ts";
import { partition } from "../checkers/linearizability.ts";
import { type Call, describeCall, isLimited } from "./call-history.ts";
import { type KeyState, KeyTimeline } from "./key-timeline.ts";

export const Rule = {
  once: "a write takes effect at most once",
  known: "a call fails only if its time runs out",
  revision: "a revision identifies its value",
  keyOrder: "calls on a key keep their order",
  writeOrder: "plain writes keep their order",
  release: "a release follows the writes that it guards",
  result: "a result fits the stored values",
  calm: "a call succeeds without a fault",
  sequence: "results equal those of the sequential model",
} as const;

/** With more unfinished writes of a key than this, a read may see a later one. */
const maxStrictWrites = 8;

/** `order` says when plain writes keep their order across keys. */
export function checkCalls(
  calls: readonly Call[],
  events: readonly ObservedEvent[],
  order: "never" | "undisturbed" | "always",
  report: Report,
): void {
  const eventsByKey = partition(events, ({ key }) => key);
  const revisions = new Map<Call, number>();
  for (const key of new Set(calls.flatMap(({ keys }) => keys))) {
    const own = calls.filter(({ keys }) => keys.includes(key));
    const timeline = new KeyTimeline(eventsByKey.get(key) ?? [], own);
    for (const [call, position] of new KeyRules(key, own, timeline, report).check())
      revisions.set(call, call.answer?.revision ?? position);
  }
  const checkOrder = (property: string, first: Call | undefined, second: Call) => {
    if (!first || !(Number(revisions.get(first)) > Number(revisions.get(second)))) return;
    report({ property, text: `${describeCall(second)} overtook ${describeCall(first)}` });
  };
  const lastWrites = new Map<string, Call>();
  for (const call of calls) {
    for (const guarded of call.waitsFor ?? []) checkOrder(Rule.release, guarded, call);
    const isSlow = call.end.atMs - call.start.atMs > (call.maxCalmMs ?? Infinity);
    if (
      !call.isDisturbed &&
      !call.wasRefused &&
      (isSlow || (call.error && !call.mayFail && !isLimited(call)))
    )
      report({ property: Rule.calm, text: describeCall(call) });
    const keepsOrder = order === "always" || (order === "undisturbed" && !call.isDisturbed);
    if (!keepsOrder || !call.isPlain || !call.answer) continue;
    checkOrder(Rule.writeOrder, lastWrites.get(call.client), call);
    if (!call.waitsForCode) lastWrites.set(call.client, call);
  }
}

/** Checks the promise for members that forget nothing. No call has a shorter limit unless it `mayFail`. */
export function checkOutcomes(calls: readonly Call[], timeoutMs: number, report: Report): void {
  for (const call of calls) {
    const { error, mayFail, start, end, effect } = call;
    // A recipe also fails if its lease is lost.
    if (!error || mayFail || effect === "none" || effect === "publish" || isLimited(call)) continue;
    if (end.atMs - start.atMs < timeoutMs - 1)
      report({ property: Rule.known, text: describeCall(call) });
  }
}

class KeyRules {
  readonly #key: string;
  readonly #calls: readonly Call[];
  readonly #timeline: KeyTimeline;
  readonly #report: Report;
  readonly #positions = new Map<Call, number>();

  constructor(key: string, calls: readonly Call[], timeline: KeyTimeline, report: Report) {
    this.#key = key;
    this.#calls = calls;
    this.#timeline = timeline;
    this.#report = report;
  }

  /** Returns the position at which each successful call has taken effect. */
  check(): ReadonlyMap<Call, number> {
    const has = (effect: Call["effect"]) => this.#calls.some((call) => call.effect === effect);
    if (has("count")) this.#checkCounts();
    else {
      if (has("publish")) this.#checkPublished();
      else this.#checkDeletes();
      this.#checkWrites();
      this.#checkRevisions();
      this.#checkOrder();
    }
    return this.#positions;
  }

  #checkWrites(): void {
    const applied = new Set<Call>();
    for (const { writer, position, tags, previous } of this.#timeline.states) {
      if (tags === "" || writer?.effect === "publish") continue;
      const what = `${tags} replaced "${previous?.tags}" at ${position}`;
      if (!writer) return this.#fail(Rule.result, `${what}, but no call wrote it to this key`);
      if (applied.has(writer)) this.#fail(Rule.once, `${what}, a second effect of`, writer);
      else if (!mayChangeAt(writer, position))
        this.#fail(Rule.once, `${what}, despite the outcome of`, writer);
      else if (writer.effect === "save" && previous?.value === undefined)
        this.#fail(Rule.once, `${what}, so a delete was undone by`, writer);
      else if (tags !== (writer.effect === "append" ? previous?.tags : "") + writer.tag)
        this.#fail(Rule.result, `${what}, which is not the effect of`, writer);
      else if (writer.guard !== undefined && writer.guard !== previous?.tags)
        this.#fail(
          Rule.revision,
          `${what}, although "${writer.guard}" came with the guard of`,
          writer,
        );
      applied.add(writer);
    }
  }

  /** Deletes carry no tag, so each one is attributed to the unused call that runs out first. */
  #checkDeletes(): void {
    const unused = new Set(
      this.#calls
        .filter(({ effect }) => effect === "delete")
        .sort((a, b) => lastChance(a) - lastChance(b) || 0),
    );
    for (const { position, previous } of this.#timeline.states.slice(1).filter(isMissing)) {
      // The key of a lock has no tag. A late request may create it again, for the recipe to remove.
      if (previous?.tags === "") continue;
      const cause = [...unused].find((call) => mayChangeAt(call, position));
      if (cause) unused.delete(cause);
      else
        this.#fail(
          Rule.once,
          `no call accounts for the delete at ${position} of`,
          previous?.writer,
        );
    }
  }

  #checkPublished(): void {
    for (const { writer, position } of this.#timeline.states) {
      if (!writer) continue;
      const undone = this.#calls.find(
        ({ start, end, answer, effect }) =>
          effect !== "read" &&
          answer &&
          start.order > writer.start.order &&
          end.revision < position,
      );
      if (undone)
        this.#fail(Rule.once, `at ${position}, the first call undid the second:`, writer, undone);
    }
  }

  #checkCounts(): void {
    const answered = this.#calls.filter(({ answer }) => answer);
    const most = this.#calls.length + this.#calls.filter(({ isDisturbed }) => isDisturbed).length;
    const countAt = (position: number) =>
      Number(this.#timeline.at(position).value?.split(" ")[1] ?? 0);
    if (countAt(Infinity) > most) this.#fail(Rule.once, `more than ${most} hits were counted`);
    const counts = new Set<number>();
    const lastCalm = new Map<string, Call>();
    for (const call of answered) {
      const count = Number(call.answer?.count);
      const fits = count > countAt(call.start.revision) && count <= countAt(call.end.revision);
      if (!fits || counts.has(count)) this.#fail(Rule.result, "the count is wrong in", call);
      counts.add(count);
      // A hit that is counted twice reports its second count.
      if (call.isDisturbed) continue;
      const earlier = lastCalm.get(call.client);
      if (count < Number(earlier?.answer?.count))
        this.#fail(Rule.keyOrder, "hits were swapped:", earlier, call);
      lastCalm.set(call.client, call);
    }
  }

  #checkRevisions(): void {
    for (const call of this.#calls) {
      const at = call.keys.indexOf(this.#key);
      const tags = call.answer?.tags?.[at];
      if (tags === undefined) continue;
      const [modRevision, revision] = [call.answer?.modRevisions?.[at], call.answer?.revision];
      const own = this.#timeline.states.find(({ writer }) => writer === call);
      if (own && !Number.isInteger(own.position)) {
        // A replaced value comes with the write's revision, and with a `modRevision` below it.
        const below = Math.floor(own.position);
        if (revision !== below + 1 || (modRevision ?? below) !== below)
          this.#fail(Rule.revision, `the value was replaced at ${below + 1}, but not in`, call);
        continue;
      }
      for (const one of [modRevision, revision]) {
        const known: string = one === undefined ? tags : this.#timeline.at(one).tags;
        if (known !== tags) this.#fail(Rule.revision, `${one} is "${known}", but not in`, call);
      }
    }
  }

  #checkOrder(): void {
    for (const calls of partition(this.#calls, ({ client }) => client).values()) {
      const crowded = crowdedCalls(calls);
      const placed: [Call, number][] = [];
      for (const call of calls) {
        if (!call.answer || call.effect === "publish" || call.effect === "none") continue;
        let [from, last] = [call.start.revision, call];
        for (const [earlier, position] of placed)
          if (position > from && mustPrecede(earlier, call, crowded))
            [from, last] = [position, earlier];
        const position = this.#place(call, from);
        if (position <= lastChance(call)) {
          placed.push([call, position]);
          this.#positions.set(call, position);
        } else if (this.#place(call, call.start.revision) <= lastChance(call))
          this.#fail(Rule.keyOrder, "the second call overtook the first:", last, call);
        else this.#fail(Rule.result, "no state explains", call);
      }
    }
  }

  /** Returns the earliest position from `from` on that explains the answer, or Infinity. */
  #place(call: Call, from: number): number {
    const timeline = this.#timeline;
    const { tags, hasChanged, revision = 0 } = call.answer ?? {};
    const fits = (state: KeyState) => !tags || state.tags === tags[call.keys.indexOf(this.#key)];
    const isOwn = (state: KeyState) => state.writer === call && fits(state);
    const reported = Math.max(from, revision);
    if (call.effect === "read") return timeline.nextMatch(from, fits);
    if (call.effect === "delete") {
      if (!hasChanged || call.keys.length > 1) return timeline.nextMatch(reported, isMissing);
      return timeline.nextChange(Math.max(from, revision - 1), isMissing);
    }
    if (hasChanged === false)
      return timeline.nextMatch(reported, (state) => state.tags !== call.guard);
    if (call.effect !== "save" || timeline.states.some(isOwn))
      return timeline.nextChange(from, isOwn);
    // A save leaves no trace if the key is missing, or if a later save shares its write.
    const isLaterSave = ({ writer }: KeyState) =>
      writer?.effect === "save" &&
      writer.client === call.client &&
      writer.start.order > call.start.order;
    return Math.min(
      timeline.nextMatch(from, isMissing),
      timeline.nextChange(from, isLaterSave) - 0.5,
    );
  }

  #fail(property: string, text: string, ...calls: (Call | undefined)[]): void {
    const described = calls.flatMap((call) => (call ? describeCall(call) : []));
    this.#report({ property, text: `${this.#key}: ${text} ${described.join(" and ")}` });
  }
}

/** States the order of two successful calls of one client on one key. */
function mustPrecede(earlier: Call, later: Call, crowded: ReadonlySet<Call>): boolean {
  if (earlier.effect === "read")
    return later.effect !== "read" && earlier.keys.length === 1 && !crowded.has(earlier);
  return later.effect !== "read" || !(earlier.isDisturbed || later.passesUpdates);
}

/** Returns the calls of each busy period in which a key had too many unfinished writes. */
function crowdedCalls(calls: readonly Call[]): Set<Call> {
  const periods: { calls: Call[]; peak: number }[] = [];
  let open: Call[] = [];
  for (const call of calls) {
    open = [...open.filter(({ end }) => end.order > call.start.order), call];
    if (open.length === 1) periods.push({ calls: [], peak: 0 });
    const period = periods.at(-1) as (typeof periods)[number];
    period.calls.push(call);
    period.peak = Math.max(period.peak, open.filter(({ effect }) => effect !== "read").length);
  }
  return new Set(periods.flatMap((period) => (period.peak > maxStrictWrites ? period.calls : [])));
}

function mayChangeAt(call: Call, position: number): boolean {
  const { answer, error, start } = call;
  if (error?.notExecuted || answer?.hasChanged === false) return false;
  if (answer?.revision !== undefined) return answer.revision === Math.ceil(position);
  return position > start.revision && position <= lastChance(call);
}

/** Returns the last revision at which a call may take effect. A failed one has no such limit. */
function lastChance({ answer, end }: Call): number {
  return answer ? (answer.revision ?? end.revision) : Infinity;
}

function isMissing({ value }: KeyState): boolean {
  return value === undefined;
}
