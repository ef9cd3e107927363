// The operations that a transaction can hold, each with the type of its result.

import type { DeepPartial, RequestOp, ResponseOp } from "../wire/generated/rpc.ts";
import type { Bytes } from "./bytes.ts";
import { deleteRules } from "./delete-options.ts";
import { type KeySelector, toWireRange } from "./key-range.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import { type PutOptions, putRequest, putRules } from "./put-request.ts";
import { type RangeOptions, rangeRequest, rangeRules } from "./range-request.ts";
import {
  type DeleteResult,
  deleteResult,
  type PutResult,
  putResult,
  type RangeResult,
  rangeResult,
} from "./results.ts";

/** One step of a transaction. Make them with `op`. */
export interface Operation<Result> {
  readonly writes: boolean;
  /** @deprecated Not for programs: `Txn.commit` calls it. */
  toWire(keyspace: Keyspace): DeepPartial<RequestOp>;
  /** @deprecated Not for programs: `Txn.commit` calls it. */
  fromWire(response: ResponseOp, keyspace: Keyspace): Result;
}

/** The results of a list of operations, in their order. */
export type OperationResults<Operations extends readonly Operation<unknown>[]> = {
  [Index in keyof Operations]: Operations[Index] extends Operation<infer Result> ? Result : never;
};

/** The options of a call, without what only the whole transaction has. */
export type StepOptions<Options> = Omit<Options, "signal" | "timeoutMs" | "deadline">;

export const op = {
  put(key: Bytes, value: Bytes, options: StepOptions<PutOptions> = {}): Operation<PutResult> {
    putRules.read(options);
    const given = putRequest(key, value, options);
    return {
      writes: true,
      toWire: (keyspace) => ({
        request: {
          $case: "requestPut",
          value: { ...given, key: keyspace.key(given.key) },
        },
      }),
      fromWire: (response, keyspace) => putResult(take(response, "responsePut"), keyspace),
    };
  },

  /** One key; undefined when it does not exist. */
  get(key: Bytes, options: StepOptions<RangeOptions> = {}): Operation<KeyValue | undefined> {
    const all = op.getAll(key, options);
    return {
      ...all,
      fromWire: (response, keyspace) => all.fromWire(response, keyspace).kvs[0],
    };
  },

  getAll(
    selector: KeySelector,
    options: StepOptions<RangeOptions> & { readonly countOnly?: boolean } = {},
  ): Operation<RangeResult> {
    rangeRules.read(options);
    const range = toWireRange(selector);
    return {
      writes: false,
      toWire: (keyspace) => ({
        request: {
          $case: "requestRange",
          value: rangeRequest(keyspace.range(range), options),
        },
      }),
      fromWire: (response, keyspace) => rangeResult(take(response, "responseRange"), keyspace),
    };
  },

  delete(
    selector: KeySelector,
    options: { readonly prevKv?: boolean } = {},
  ): Operation<DeleteResult> {
    deleteRules.read(options);
    const range = toWireRange(selector);
    return {
      writes: true,
      toWire: (keyspace) => ({
        request: {
          $case: "requestDeleteRange",
          value: {
            ...keyspace.range(range),
            prevKv: options.prevKv ?? false,
          },
        },
      }),
      fromWire: (response, keyspace) =>
        deleteResult(take(response, "responseDeleteRange"), keyspace),
    };
  },
} as const;

type ResponseCase = NonNullable<ResponseOp["response"]>["$case"];

/** The body of `response`. A server that answers another operation than the one asked is broken. */
export function take<Case extends ResponseCase>(
  response: ResponseOp,
  expected: Case,
): Extract<NonNullable<ResponseOp["response"]>, { $case: Case }>["value"] {
  const body = response.response;
  if (body?.$case !== expected) {
    throw new TypeError(`Transaction answered ${body?.$case ?? "nothing"} for ${expected}`);
  }
  return body.value as never;
}
