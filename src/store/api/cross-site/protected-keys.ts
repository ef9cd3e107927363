// Recognizes the writes that can make an agent run a program or can redirect a service.
//
// The store may not import the components that own these keys, so this file repeats their prefixes
// and record formats. cross-site.member.test.ts checks them against what those components write.

import { setImmediate as nextTurn } from "node:timers/promises";
import { latin1, latin1Bytes, prefixEnd } from "../../../base/bytes.ts";
import { isRecord, tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { KeyValue } from "../../../wire/generated/kv.ts";
import type { Store } from "../../mvcc/store.ts";
import { touches } from "../limits/key-uses.ts";

/** A put or a delete. Keys are latin1 strings, and `end` is in the notation of `KeyUse`. */
export interface KeyWrite {
  readonly key: string;
  readonly end: string;
  readonly value?: Uint8Array | undefined;
}

export const protectedPrefixes: readonly string[] = [
  "scheduler/",
  "scheduler-artifacts/",
  "scheduler-doors/",
  "scheduler-logs/",
  "/micro/registry/",
  "/micro/auth/",
  // Agents publish instances to Traefik here.
  "traefik/",
  // New members find their peers here.
  "/_etcd/registry/",
];

const workersPrefix = "scheduler/workers/";
const revisionsPrefix = "scheduler/revisions/";

/**
 * Completes the sentence "The page may not ..." if the write is protected. `workerKeys` is the
 * result of `WorkerKeys.read`.
 */
export function describeProtected(
  { key, end, value }: KeyWrite,
  workerKeys: ReadonlySet<string>,
): string | undefined {
  const prefix = protectedPrefixes.find((one) => touches({ isWrite: true, key, end }, one));
  if (prefix !== undefined) return `change keys under "${prefix}"`;
  const isInRange = (one: string): boolean => one > key && (end === "\0" || one < end);
  if (workerKeys.has(key) || (end !== "" && [...workerKeys].some(isInRange))) {
    return "change a key that a worker reads as a secret or as configuration";
  }
  return value && isRegistration(key, value) ? "register the address of a service" : undefined;
}

/** Finds the keys whose values agents pass to workers. A worker can name any key. */
export class WorkerKeys {
  /** The keys that each worker names, by the key of its record. */
  readonly #workers = new Map<string, { readonly modRevision: number; readonly keys: string[] }>();

  /**
   * Returns the keys of all generations that are kept, because older ones may still run or be rolled
   * back to. Only workers that have changed are read again, one per turn of the event loop.
   */
  async read(store: Pick<Store, "range">): Promise<ReadonlySet<string>> {
    const listed = new Map(
      readRange(store, workersPrefix, { isPrefix: true, keysOnly: true }).map((kv) => [
        latin1(kv.key),
        kv.modRevision,
      ]),
    );
    const found = new Set<string>();
    for (const [worker, modRevision] of listed) {
      let known = this.#workers.get(worker);
      if (known === undefined || known.modRevision < modRevision) {
        const revisions = `${revisionsPrefix}${worker.slice(workersPrefix.length)}/`;
        const records = [
          ...readRange(store, worker),
          ...readRange(store, revisions, { isPrefix: true }),
        ];
        known = { modRevision, keys: [...new Set(records.flatMap(keysOfRecord))] };
        this.#workers.set(worker, known);
        await nextTurn();
      }
      for (const key of known.keys) found.add(key);
    }
    for (const worker of this.#workers.keys())
      if (!listed.has(worker)) this.#workers.delete(worker);
    return found;
  }
}

function readRange(
  store: Pick<Store, "range">,
  keyText: string,
  { isPrefix = false, keysOnly = false } = {},
): KeyValue[] {
  const key = latin1Bytes(keyText);
  const result = store.range({
    key,
    keysOnly,
    ...(isPrefix && { rangeEnd: Buffer.from(prefixEnd(key) as Uint8Array) }),
  });
  // A read of the current revision cannot fail.
  return "error" in result ? [] : result.kvs.map((bytes) => KeyValue.decode(bytes));
}

function keysOfRecord({ value }: KeyValue): string[] {
  const { secrets, configuration } = fieldsOf(parseObject(value).spec);
  return [secrets, configuration]
    .flatMap((keys) => Object.values(fieldsOf(keys)))
    .map((key) => latin1(Buffer.from(String(key))));
}

/**
 * Returns true for a record of the gRPC resolver, the gRPC proxy, the shared cache or the service
 * registry. Applications choose the prefixes of these records, so only the value identifies them.
 */
function isRegistration(key: string, value: Uint8Array): boolean {
  const record = parseObject(value);
  const { address, nodes } = record;
  if (typeof address === "string" && key.endsWith(`/${latin1(Buffer.from(address))}`)) return true;
  if (Array.isArray(nodes) && "name" in record && nodes.some((node) => "address" in fieldsOf(node)))
    return true;
  if ("Addr" in record && "Metadata" in record) return true;
  // Go's resolver reads the same records, and ignores the case of field names.
  return Object.entries(record).some(
    ([name, field]) => /^addr$/i.test(name) && typeof field === "string" && field.includes(":"),
  );
}

/** Returns the fields of a JSON object, and no fields for any other value. */
function parseObject(value: Uint8Array): Record<string, unknown> {
  // TextDecoder drops a byte order mark, as the readers of these records do.
  return fieldsOf(tryParseJson(new TextDecoder().decode(value)));
}

function fieldsOf(value: unknown): Record<string, unknown> {
  return isRecord(value) ? value : {};
}
