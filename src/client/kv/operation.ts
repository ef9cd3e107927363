// Builds the operations of a transaction. Each operation carries the type of its result.

import type { DeepPartial, RequestOp, ResponseOp } from "../../wire/generated/rpc.ts";
import type { Bytes } from "../bytes.ts";
import { type KeySelector, toWireRange } from "./key-range.ts";
import type { KeyValue } from "./key-value.ts";
import type { Keyspace } from "./keyspace.ts";
import { type RangeOptions, rangeRequest, rangeRules } from "./range-request.ts";
import {
  type DeleteResult,
  deleteResult,
  type PutResult,
  putResult,
  type RangeResult,
  rangeResult,
} from "./results.ts";
import { deleteRules, type PutOptions, preparePut } from "./write-requests.ts";

/** An operation in a transaction, created with `op`. */
export interface Operation<Result> {
  /**
   * True if the operation can change the store. A transaction without such an operation is retried
   * like a read.
   */
  readonly writes: boolean;
  /** @deprecated This method is internal. `Txn.commit` calls it. */
  toWire(keyspace: Keyspace): DeepPartial<RequestOp>;
  /** @deprecated This method is internal. `Txn.commit` calls it. */
  fromWire(response: ResponseOp, keyspace: Keyspace): Result;
}

/** The result types of a list of operations, in the same order. */
export type OperationResults<Operations extends readonly Operation<unknown>[]> = {
  [Index in keyof Operations]: Operations[Index] extends Operation<infer Result> ? Result : never;
};

/** A call's options without those that apply only to the transaction as a whole. */
export type StepOptions<Options> = Omit<Options, "signal" | "timeoutMs" | "deadline">;

/** Builds the operations of a transaction. */
export const op = {
  /** Writes one key, like `client.put`. */
  put(key: Bytes, value: Bytes, options: StepOptions<PutOptions> = {}): Operation<PutResult> {
    const requestIn = preparePut(key, value, options);
    return {
      writes: true,
      toWire: (keyspace) => ({ request: { $case: "requestPut", value: requestIn(keyspace) } }),
      fromWire: (response, keyspace) => putResult(responseBody(response, "responsePut"), keyspace),
    };
  },

  /** Reads one key. The result is undefined if the key does not exist. */
  get(key: Bytes, options: StepOptions<RangeOptions> = {}): Operation<KeyValue | undefined> {
    const all = op.getAll(key, options);
    return {
      ...all,
      fromWire: (response, keyspace) => all.fromWire(response, keyspace).kvs[0],
    };
  },

  /** Reads all selected keys, like `client.getAll`. */
  getAll(
    selector: KeySelector,
    options: StepOptions<RangeOptions> & {
      /** Returns only `count`, without the keys. Defaults to false. */
      readonly countOnly?: boolean;
    } = {},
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
      fromWire: (response, keyspace) =>
        rangeResult(responseBody(response, "responseRange"), keyspace),
    };
  },

  /** Deletes the selected keys, like `client.delete`. */
  delete(
    selector: KeySelector,
    options: {
      /** Returns the deleted key-value pairs in the result. Defaults to false. */
      readonly prevKv?: boolean;
    } = {},
  ): Operation<DeleteResult> {
    deleteRules.read(options);
    const range = toWireRange(selector);
    return {
      writes: true,
      toWire: (keyspace) => ({
        request: {
          $case: "requestDeleteRange",
          value: { prevKv: options.prevKv ?? false, ...keyspace.range(range) },
        },
      }),
      fromWire: (response, keyspace) =>
        deleteResult(responseBody(response, "responseDeleteRange"), keyspace),
    };
  },
} as const;

type ResponseCase = NonNullable<ResponseOp["response"]>["$case"];

/**
 * Returns the body of `response`. Throws if the server responded to a different kind of operation.
 */
export function responseBody<Case extends ResponseCase>(
  response: ResponseOp,
  expected: Case,
): Extract<NonNullable<ResponseOp["response"]>, { $case: Case }>["value"] {
  const body = response.response;
  if (body?.$case !== expected) {
    throw new TypeError(
      `The transaction returned ${body?.$case ?? "nothing"} where ${expected} was expected`,
    );
  }
  return body.value as never;
}
