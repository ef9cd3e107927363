// A linearizability checker for any sequential model. It searches for a total order of calls that
// explains every result, and in which each call takes effect between its invocation and its return.
// The algorithm is Wing and Gong's, with Lowe's cache of visited configurations.
//
// A call with an unknown outcome may take effect at any time after its invocation, or never.

/** The sequential specification of the system under test. States must be immutable. */
export interface SequentialModel<State, Input, Output> {
  readonly initial: State;
  /**
   * Returns the state after the call, or undefined if the call cannot produce `output`. An
   * undefined `output` matches any result.
   */
  step(state: State, input: Input, output: Output | undefined): State | undefined;
  /** Returns a cache key that is the same for equal states. */
  keyOf(state: State): string;
}

export interface TimedCall<Input, Output> {
  readonly input: Input;
  /** The result, or undefined if the outcome is unknown. */
  readonly output: Output | undefined;
  /**
   * Position in the total order of invocations and returns. `returnedAt` is `Infinity` if the call
   * never returned.
   */
  readonly invokedAt: number;
  readonly returnedAt: number;
}

export type LinearizabilityResult =
  | { readonly verdict: "linearizable"; readonly order: readonly number[] }
  /** `longest` holds the indexes of the longest sequence of calls that could be linearized. */
  | { readonly verdict: "violated"; readonly longest: readonly number[] }
  | { readonly verdict: "gaveUp"; readonly steps: number };

/** An invocation or return in a doubly linked list. A call is unlinked once it is linearized. */
interface Mark {
  readonly call: number;
  readonly isReturn: boolean;
  /** The return that matches this invocation. */
  match: Mark | undefined;
  previous: Mark | undefined;
  next: Mark | undefined;
}

const defaultMaxSteps = 1_000_000;

/**
 * Checks one independent part of a history (see `partition`). Gives up after `maxSteps` model
 * steps.
 */
export function checkLinearizable<State, Input, Output>(
  model: SequentialModel<State, Input, Output>,
  calls: readonly TimedCall<Input, Output>[],
  maxSteps = defaultMaxSteps,
): LinearizabilityResult {
  const head = markList(calls);
  let open = calls.filter((call) => call.returnedAt !== Number.POSITIVE_INFINITY).length;
  const placed = new Uint32Array(Math.ceil(calls.length / 32));
  const tried = new Set<string>();
  const path: { mark: Mark; before: State }[] = [];
  let longest: number[] = [];
  let state = model.initial;
  let steps = 0;
  let at = head.next;
  while (open > 0) {
    if (at !== undefined && !at.isReturn) {
      const call = calls[at.call] as TimedCall<Input, Output>;
      if (++steps > maxSteps) return { verdict: "gaveUp", steps };
      const after = model.step(state, call.input, call.output);
      if (after !== undefined && isNew(tried, placed, at.call, model.keyOf(after))) {
        path.push({ mark: at, before: state });
        if (path.length > longest.length) longest = path.map(({ mark }) => mark.call);
        place(placed, at.call);
        if (call.returnedAt !== Number.POSITIVE_INFINITY) open--;
        unlink(at);
        state = after;
        at = head.next;
      } else {
        at = at.next;
      }
      continue;
    }
    // The search reached the end of the list, or the return of a call that is not linearized yet.
    // Backtrack by undoing the last choice.
    const last = path.pop();
    if (last === undefined) return { verdict: "violated", longest };
    unplace(placed, last.mark.call);
    if (calls[last.mark.call]?.returnedAt !== Number.POSITIVE_INFINITY) open++;
    relink(last.mark);
    state = last.before;
    at = last.mark.next;
  }
  return { verdict: "linearizable", order: path.map(({ mark }) => mark.call) };
}

/** Groups calls by the object that they access. A history is linearizable if every group is. */
export function partition<Call>(
  calls: readonly Call[],
  keyOf: (call: Call) => string,
): Map<string, Call[]> {
  const groups = new Map<string, Call[]>();
  for (const call of calls) {
    const key = keyOf(call);
    const group = groups.get(key);
    if (group) group.push(call);
    else groups.set(key, [call]);
  }
  return groups;
}

function markList(calls: readonly TimedCall<unknown, unknown>[]): Mark {
  const marks: { mark: Mark; at: number }[] = [];
  for (const [call, { invokedAt, returnedAt }] of calls.entries()) {
    const invocation = newMark(call, false);
    marks.push({ mark: invocation, at: invokedAt });
    // A call that never returned has no return mark, so it can be linearized arbitrarily late.
    if (returnedAt === Number.POSITIVE_INFINITY) continue;
    invocation.match = newMark(call, true);
    marks.push({ mark: invocation.match, at: returnedAt });
  }
  // On a tie, invocations sort before returns, so that the calls count as concurrent.
  marks.sort((a, b) => a.at - b.at || Number(a.mark.isReturn) - Number(b.mark.isReturn));
  const head = newMark(-1, false);
  let last = head;
  for (const { mark } of marks) {
    last.next = mark;
    mark.previous = last;
    last = mark;
  }
  return head;
}

function newMark(call: number, isReturn: boolean): Mark {
  return { call, isReturn, match: undefined, previous: undefined, next: undefined };
}

function unlink(mark: Mark): void {
  for (const gone of [mark, mark.match]) {
    if (gone?.previous) gone.previous.next = gone.next;
    if (gone?.next) gone.next.previous = gone.previous;
  }
}

/** Reverses `unlink`, restoring the marks in the opposite order. */
function relink(mark: Mark): void {
  for (const back of [mark.match, mark]) {
    if (back?.previous) back.previous.next = back;
    if (back?.next) back.next.previous = back;
  }
}

function isNew(tried: Set<string>, placed: Uint32Array, call: number, state: string): boolean {
  place(placed, call);
  const key = `${placed.join()}|${state}`;
  unplace(placed, call);
  if (tried.has(key)) return false;
  tried.add(key);
  return true;
}

function place(placed: Uint32Array, call: number): void {
  placed[call >>> 5] = (placed[call >>> 5] as number) | (1 << (call & 31));
}

function unplace(placed: Uint32Array, call: number): void {
  placed[call >>> 5] = (placed[call >>> 5] as number) & ~(1 << (call & 31));
}
