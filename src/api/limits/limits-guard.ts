// Applies the limits file to calls of the KV service, before their handlers: rates, and quotas of keys under a prefix. A
// quota is looked at where a call comes in; writes that are under way at that moment may go a little beyond it.

import { latin1 } from "../../base/bytes.ts";
import type { LimitRules, QuotaRule } from "../../base/limit-rules.ts";
import type { Store } from "../../mvcc/store.ts";
import type {
  MethodInfo,
  RawStreamOpener,
  RawUnaryHandler,
  ServerCall,
  ServerInterceptor,
} from "../../rpc/grpc/types.ts";
import { decodeRequest } from "../../wire/decode-request.ts";
import { type EtcdError, tooMuch } from "../../wire/errors.ts";
import { DeleteRangeRequest, type RequestOp, TxnRequest } from "../../wire/generated/rpc.ts";
import { PutView, RangeView } from "../../wire/kv-requests.ts";
import type { CallerSource } from "../auth/caller.ts";
import { clientOf } from "./client-of.ts";
import { type KeyUse, RateLimits, touches } from "./rate-limits.ts";

export interface LimitsGuardParts {
  readonly callers: CallerSource;
  readonly store: () => Pick<Store, "range" | "getCurrent">;
  /** Milliseconds. */
  readonly now: () => number;
}

const service = "/etcdserverpb.KV/";
/** Transactions within transactions; deeper ones are refused elsewhere. */
const depthMax = 32;

export class LimitsGuard implements ServerInterceptor {
  readonly #parts: LimitsGuardParts;
  readonly #put = new PutView();
  readonly #range = new RangeView();
  #rates: RateLimits;
  #quotas: readonly QuotaRule[];

  constructor(rules: LimitRules, parts: LimitsGuardParts) {
    this.#parts = parts;
    this.#rates = new RateLimits(rules.rates);
    this.#quotas = rules.quotas;
  }

  /** From now on these; everybody begins afresh. */
  setRules(rules: LimitRules): void {
    this.#rates = new RateLimits(rules.rates);
    this.#quotas = rules.quotas;
  }

  readonly wrapUnary = (method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler => {
    const read = method.path.startsWith(service) ? this.#reader(method.name) : undefined;
    if (read === undefined) return handler;
    return (call, message, start, end) => {
      const refusal = this.check(call, read(message, start, end));
      if (refusal === undefined) handler(call, message, start, end);
      else call.fail(refusal.code, refusal.message);
    };
  };

  readonly wrapStream = (method: MethodInfo, opener: RawStreamOpener): RawStreamOpener => {
    const read = method.path === `${service}RangeStream` ? this.#reader("Range") : undefined;
    if (read === undefined) return opener;
    return (call) => {
      const handler = opener(call);
      return {
        onMessage: (message, start, end) => {
          const refusal = this.check(call, read(message, start, end));
          if (refusal === undefined) handler.onMessage(message, start, end);
          else call.end(refusal.code, refusal.message);
        },
        onHalfClose: () => handler.onHalfClose(),
        onCancel: () => handler.onCancel(),
        onDrain: () => handler.onDrain(),
      };
    };
  };

  /** What a method's message does. */
  #reader(name: string): ((message: Buffer, start: number, end: number) => KeyUse[]) | undefined {
    switch (name) {
      case "Put":
        return (message, start, end) => {
          const { keyStart, keyEnd } = this.#put.read(message, start, end);
          return [{ isWrite: true, key: message.latin1Slice(keyStart, keyEnd), end: "" }];
        };
      case "Range":
        return (message, start, end) => {
          const range = this.#range.read(message, start, end);
          const key = message.latin1Slice(range.keyStart, range.keyEnd);
          const rangeEnd = message.latin1Slice(range.rangeEndStart, range.rangeEndEnd);
          return [{ isWrite: false, key, end: rangeEnd }];
        };
      case "DeleteRange":
        return (message, start, end) => [
          useOf(true, decodeRequest(DeleteRangeRequest, message, start, end)),
        ];
      case "Txn":
        return (message, start, end) => usesOf(decodeRequest(TxnRequest, message, start, end), 0);
      default:
        return undefined;
    }
  }

  /** Counts what a call does; the refusal, if it is too much. */
  check(
    call: Pick<ServerCall, "headers" | "peer">,
    uses: readonly KeyUse[],
  ): EtcdError | undefined {
    const client = clientOf(call.peer.address);
    const user = this.#parts.callers.of(call)?.user ?? "";
    return this.#checkQuotas(uses) ?? this.#rates.take(uses, user, client, this.#parts.now());
  }

  #checkQuotas(uses: readonly KeyUse[]): EtcdError | undefined {
    for (const { prefix, keys } of this.#quotas) {
      const store = this.#parts.store();
      const added = new Set<string>();
      for (const use of uses) {
        if (!use.isWrite || use.end !== "" || !touches(use, prefix)) continue;
        if (store.getCurrent(Buffer.from(use.key, "latin1")) === undefined) added.add(use.key);
      }
      if (added.size === 0) continue;
      const counted = store.range({ ...rangeOf(prefix), countOnly: true });
      if (!("error" in counted) && counted.count + added.size > keys) {
        const what = `the quota of ${keys} keys under ${JSON.stringify(prefix)} is used up`;
        return tooMuch(what, "--limits-file");
      }
    }
    return undefined;
  }
}

function usesOf(txn: TxnRequest, depth: number): KeyUse[] {
  if (depth > depthMax) return [];
  // Which branch will run is not known yet: the longer list of writes would not be fair either.
  const branches = [txn.success, txn.failure].map((operations) =>
    operations.flatMap((operation) => usesOfOperation(operation, depth)),
  );
  const [success = [], failure = []] = branches;
  return success.length >= failure.length ? success : failure;
}

function usesOfOperation({ request }: RequestOp, depth: number): KeyUse[] {
  switch (request?.$case) {
    case "requestPut":
      return [{ isWrite: true, key: latin1(request.value.key), end: "" }];
    case "requestDeleteRange":
      return [useOf(true, request.value)];
    case "requestRange":
      return [useOf(false, request.value)];
    case "requestTxn":
      return usesOf(request.value, depth + 1);
    default:
      return [];
  }
}

function useOf(
  isWrite: boolean,
  range: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
): KeyUse {
  // A deletion of one key adds none: it has an end of its own so that no quota looks at it.
  const end = latin1(range.rangeEnd);
  const key = latin1(range.key);
  return { isWrite, key, end: isWrite && end === "" ? `${key}\0` : end };
}

/** All keys that begin with a prefix of latin1 text. */
function rangeOf(prefix: string): { key: Buffer; rangeEnd: Buffer } {
  if (prefix === "") return { key: Buffer.alloc(1), rangeEnd: Buffer.alloc(1) };
  const key = Buffer.from(prefix, "latin1");
  for (let at = key.length - 1; at >= 0; at--) {
    const byte = key[at] as number;
    if (byte === 0xff) continue;
    const rangeEnd = Buffer.from(key.subarray(0, at + 1));
    rangeEnd[at] = byte + 1;
    return { key, rangeEnd };
  }
  return { key, rangeEnd: Buffer.alloc(1) };
}
