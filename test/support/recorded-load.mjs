// A workload of clients that put, compare-and-swap, delete and read during fault injection. It
// records the start, end and outcome of every call in the format of sim/checkers/history.ts.
//
// Each client has one call in flight at a time. A write that times out or is interrupted has an
// unknown outcome, because it may take effect later or never.
import { setTimeout as sleep } from "node:timers/promises";

const callTimeoutMs = 1_000;
const pauseAfterErrorMs = 40;
const abbreviation = /^[\w.]+\*(\d+);/;
const equal = 0;
const targets = { modRevision: 2, value: 3 };

export class RecordedLoad {
  /** The calls that have completed or failed so far. */
  calls = [];
  #members;
  #random;
  #keys;
  #firstKey = 0;
  #maxValueBytes;
  #sequence = 0;
  #startedMs = performance.now();
  #isOver = false;
  #lanes = [];

  /** `members()` returns the members that clients may call. `keys` and `clients` are counts. */
  constructor({ members, random, keys = 12, clients = 10, pauseMs = 0, maxValueBytes = 0 }) {
    this.#members = members;
    this.#random = random;
    this.#keys = keys;
    this.#maxValueBytes = maxValueBytes;
    this.start({ clients, pauseMs });
  }

  /** Starts more clients. After `stop` has resolved, they continue the same history. */
  start({ clients, pauseMs }) {
    this.#isOver = false;
    for (let count = 0; count < clients; count += 1)
      this.#lanes.push(this.#runClient(`c${this.#lanes.length}`, pauseMs));
  }

  get acknowledgedWrites() {
    return this.calls.filter(
      ({ action, outcome }) => action.kind === "write" && outcome.kind === "ok",
    ).length;
  }

  /** Continues on new keys. The old ones become cold data, and each key's history stays short. */
  switchKeys() {
    this.#firstKey += this.#keys;
  }

  /** Records a linearizable read of all keys from `member`. Rejects if the read fails. */
  async readAll(member) {
    const action = { kind: "read", key: "k", rangeEnd: "l", revision: 0, isSerializable: false };
    const { kind, reason } = await this.#record("all", member, action, 30_000);
    if (kind !== "ok") throw new Error(`cannot read from ${member.name}: ${reason}`);
  }

  /** Stops the workload and resolves to the recorded calls. */
  async stop() {
    this.#isOver = true;
    await Promise.all(this.#lanes);
    return this.calls;
  }

  async #runClient(client, pauseMs) {
    for (let number = 0; !this.#isOver; number += 1) {
      const member = this.#random.pick(this.#members());
      const action = this.#nextAction(`${client}.${number}`);
      const outcome = await this.#record(`${client}.${number}`, member, action);
      if (outcome.kind !== "ok") await sleep(Math.max(pauseAfterErrorMs, pauseMs));
      else if (pauseMs > 0) await sleep(this.#random.next() * 2 * pauseMs);
    }
  }

  async #record(client, member, action, timeoutMs = callTimeoutMs) {
    const invokedAt = this.#sequence++;
    const invokedMs = performance.now() - this.#startedMs;
    const outcome = await perform(member.client, action, timeoutMs);
    const isOpen = outcome.kind === "unknown";
    this.calls.push({
      id: this.calls.length,
      client,
      member: member.name,
      action,
      invokedAt,
      invokedMs,
      returnedAt: isOpen ? Number.POSITIVE_INFINITY : this.#sequence++,
      returnedMs: performance.now() - this.#startedMs,
      outcome,
    });
    return outcome;
  }

  #nextAction(name) {
    const random = this.#random;
    const key = keyOf(this.#firstKey + random.between(0, this.#keys - 1));
    const isLarge = this.#maxValueBytes > 0 && random.chance(0.1);
    const value = isLarge ? `${name}*${random.between(100, this.#maxValueBytes)};` : name;
    const dice = random.between(0, 99);
    const put = { kind: "put", key, value, lease: 0n };
    const get = { kind: "get", key, rangeEnd: undefined };
    if (dice < 35) return write([], put);
    if (dice < 55) {
      const compares = [this.#compareWithLastValue(key)];
      return write(compares, put, [get]);
    }
    if (dice < 60) {
      const remove = { kind: "delete", key, rangeEnd: undefined };
      return write([], remove);
    }
    const isRange = dice >= 92;
    return {
      kind: "read",
      key,
      rangeEnd: isRange ? keyOf(this.#firstKey + this.#keys) : undefined,
      revision: 0,
      isSerializable: dice >= 85 && dice < 92,
    };
  }

  /** Builds a comparison with the key's most recently observed value, so that it often succeeds. */
  #compareWithLastValue(key) {
    for (let index = this.calls.length - 1; index >= Math.max(0, this.calls.length - 40); index--) {
      const { action, outcome } = this.calls[index];
      if (outcome.kind !== "ok") continue;
      if (action.kind === "read" && action.key === key && action.rangeEnd === undefined) {
        const [kv] = outcome.results[0].kvs;
        if (kv === undefined) break;
        return { target: "value", key, equals: kv.value };
      }
      const [step] = action.kind === "write" && outcome.succeeded ? action.success : [];
      if (step?.kind === "put" && step.key === key) {
        return { target: "value", key, equals: step.value };
      }
    }
    return { target: "modRevision", key, equals: 0 };
  }
}

function keyOf(index) {
  return `k${String(index).padStart(6, "0")}`;
}

/** The history abbreviates a large value as "NAME*SIZE;". That text is repeated to fill the size. */
function expand(value) {
  const size = abbreviation.exec(value)?.[1];
  return size ? Buffer.alloc(Number(size), value) : latin1(value);
}

/** Reverses `expand`. A value with any wrong byte stays unabbreviated, and so matches no write. */
function abbreviate(bytes) {
  const short = abbreviation.exec(bytes.toString("latin1", 0, 100))?.[0];
  return short && expand(short).equals(bytes) ? short : bytes.toString("latin1");
}

function write(compares, step, failure = []) {
  return { kind: "write", compares, success: [step], failure };
}

async function perform(client, action, timeoutMs) {
  try {
    if (action.kind === "read") return await read(client, action, timeoutMs);
    const response = await client.call("txn", txnOf(action), { timeoutMs });
    return {
      kind: "ok",
      revision: Number(response.header.revision),
      succeeded: response.succeeded,
      results: response.responses.map(resultOf),
    };
  } catch (error) {
    const reason = String(error?.details ?? error?.message ?? error);
    return { kind: hadNoEffect(action, error) ? "refused" : "unknown", reason };
  }
}

async function read(client, { key, rangeEnd, isSerializable }, timeoutMs) {
  const request = {
    key: latin1(key),
    rangeEnd: latin1(rangeEnd ?? ""),
    serializable: isSerializable,
  };
  const { header, kvs } = await client.call("range", request, { timeoutMs });
  const results = [{ kind: "get", kvs: kvs.map(keyValueOf) }];
  return { kind: "ok", revision: Number(header.revision), succeeded: true, results };
}

/**
 * Reports whether a failed call certainly had no effect, because it was a read or never connected.
 */
function hadNoEffect(action, error) {
  return action.kind === "read" || /ECONNREFUSED|No connection established/.test(error?.details);
}

function txnOf({ compares, success, failure }) {
  return {
    compare: compares.map(({ target, key, equals }) => ({
      result: equal,
      target: targets[target],
      key: latin1(key),
      targetUnion:
        target === "value"
          ? { $case: "value", value: expand(equals) }
          : { $case: "modRevision", value: BigInt(equals) },
    })),
    success: success.map(operationOf),
    failure: failure.map(operationOf),
  };
}

function operationOf(step) {
  const key = latin1(step.key);
  if (step.kind === "put") {
    const value = { key, value: expand(step.value) };
    return { request: { $case: "requestPut", value } };
  }
  if (step.kind === "delete") return { request: { $case: "requestDeleteRange", value: { key } } };
  return { request: { $case: "requestRange", value: { key } } };
}

function resultOf({ response }) {
  const { $case, value } = response;
  if ($case === "responsePut") return { kind: "put" };
  if ($case === "responseDeleteRange") return { kind: "delete", deleted: Number(value.deleted) };
  return { kind: "get", kvs: value.kvs.map(keyValueOf) };
}

export function keyValueOf(kv) {
  return {
    key: Buffer.from(kv.key).toString("latin1"),
    value: abbreviate(Buffer.from(kv.value)),
    createRevision: Number(kv.createRevision),
    modRevision: Number(kv.modRevision),
    version: Number(kv.version),
    lease: BigInt(kv.lease),
  };
}

const latin1 = (text) => Buffer.from(text, "latin1");

/**
 * Reads a member's history from `startRevision` with a watch, and groups the events by revision.
 */
export async function readChanges(member, startRevision = 2) {
  const { header } = await member.client.call("range", { key: latin1("k") });
  const last = Number(header.revision);
  const changes = new Map();
  const watch = member.client.open("watch");
  try {
    const everything = { key: Buffer.of(0), rangeEnd: Buffer.of(0), startRevision };
    watch.send({ requestUnion: { $case: "createRequest", value: everything } });
    for (let seen = startRevision - 1; seen < last; ) {
      const { events, canceled, cancelReason } = await watch.next().catch((error) => {
        throw new Error(
          `${member.name} delivered only ${seen} of ${last} revisions: ${error.message}`,
        );
      });
      if (canceled) throw new Error(`${member.name} canceled the watch: ${cancelReason}`);
      for (const event of events) {
        const kv = keyValueOf(event.kv);
        const isPut = event.type === 0;
        seen = kv.modRevision;
        const list = changes.get(seen) ?? [];
        list.push({
          type: isPut ? "put" : "delete",
          key: kv.key,
          revision: seen,
          kv: isPut ? kv : undefined,
        });
        changes.set(seen, list);
      }
    }
    return { changes, lastRevision: last };
  } finally {
    watch.cancel();
  }
}

/**
 * Converts calls to operations on single-key registers, for the linearizability search. A range
 * read becomes one read per key. Serializable reads may be stale and are omitted.
 */
export function registerCalls(calls) {
  const keys = new Set(
    calls.flatMap(({ action }) =>
      action.kind === "write" ? action.success.map(({ key }) => key) : [],
    ),
  );
  return calls.flatMap((call) => {
    const { action, outcome, client, invokedAt, returnedAt } = call;
    if (outcome.kind === "refused") return [];
    const about = { client, invokedAt, returnedAt };
    if (action.kind === "read") {
      if (action.isSerializable || outcome.kind !== "ok") return [];
      const { kvs } = outcome.results[0];
      const wanted = action.rangeEnd === undefined ? [action.key] : keys;
      return [...wanted]
        .filter(
          (key) => action.rangeEnd === undefined || (key >= action.key && key < action.rangeEnd),
        )
        .map((key) => ({
          ...about,
          key,
          input: { kind: "read" },
          output: { kind: "value", value: kvs.find((kv) => kv.key === key)?.value },
        }));
    }
    const [step] = action.success;
    const value = step.kind === "put" ? step.value : undefined;
    const isKnown = outcome.kind === "ok";
    if (action.compares.length === 0) {
      const output = isKnown ? { kind: "written" } : undefined;
      return [{ ...about, key: step.key, input: { kind: "write", value }, output }];
    }
    const [{ target, equals }] = action.compares;
    const expected = target === "value" ? equals : undefined;
    const output = isKnown ? { kind: "swapped", succeeded: outcome.succeeded } : undefined;
    return [{ ...about, key: step.key, input: { kind: "swap", expected, value }, output }];
  });
}
