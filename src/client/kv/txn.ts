// The transaction builder. A transaction atomically evaluates its conditions and then runs one of
// two lists of operations.
//
// The builder is immutable and tracks the types of its results. It has no method named `then`,
// because `await` would treat it as a promise.

import { typeName } from "../../base/encoding/to-bytes.ts";
import type {
  DeepPartial,
  RequestOp,
  ResponseOp,
  TxnRequest,
  TxnResponse,
} from "../../wire/generated/rpc.ts";
import { type CallOptions, callRules } from "../call-options.ts";
import type { Caller } from "../connection/caller.ts";
import type { Keys } from "../connection/lanes.ts";
import type { Turn } from "../connection/turn.ts";
import { invalidArgument } from "../errors.ts";
import type { Comparison } from "./compare.ts";
import type { Keyspace } from "./keyspace.ts";
import { type Operation, type OperationResults, responseBody } from "./operation.ts";
import { headerOf, type ResponseHeader } from "./results.ts";
import type { TtlLeases } from "./ttl-leases.ts";
import { type Put, permanentTxnRules } from "./write-requests.ts";

/** The steps of one branch of a transaction. */
export type Operations = readonly Operation<unknown>[];

/**
 * The result of a transaction. `succeeded` reports whether all conditions held, and therefore which
 * branch produced `results`.
 */
export type TxnResult<Success extends Operations, Failure extends Operations> = {
  /** The member that responded, and the store's revision at that time. */
  readonly header: ResponseHeader;
  /** The store's revision after the transaction, which all its writes share. */
  readonly revision: number;
} & (
  | {
      /** All conditions held, so the operations of `do` ran. */
      readonly succeeded: true;
      /** The results of the operations of `do`, in order. */
      readonly results: OperationResults<Success>;
    }
  | {
      /** A condition failed, so the operations of `otherwise` ran. */
      readonly succeeded: false;
      /** The results of the operations of `otherwise`, in order. */
      readonly results: OperationResults<Failure>;
    }
);

export type TxnDependencies = { readonly caller: Caller; readonly ttlLeases: TtlLeases };

interface TxnClauses<Success extends Operations, Failure extends Operations> {
  readonly conditions: readonly Comparison[];
  readonly success: Success;
  readonly failure: Failure;
}

/**
 * An immutable builder for an atomic transaction.
 *
 * ```ts
 * const result = await client
 *   .txn()
 *   .when(compare.missing("lock"))
 *   .do(op.put("lock", "me"))
 *   .otherwise(op.get("lock"))
 *   .commit();
 * if (!result.succeeded) console.log("held by", result.results[0]?.text);
 * ```
 */
export class Txn<Success extends Operations = [], Failure extends Operations = []>
  implements Operation<TxnResult<Success, Failure>>
{
  readonly #shared: TxnDependencies;
  readonly #keyspace: Keyspace;
  readonly #clauses: TxnClauses<Success, Failure>;

  /** @internal */
  constructor(shared: TxnDependencies, keyspace: Keyspace, clauses?: TxnClauses<Success, Failure>) {
    this.#shared = shared;
    this.#keyspace = keyspace;
    this.#clauses = clauses ?? { conditions: [], success: [] as never, failure: [] as never };
  }

  /** Adds conditions, all of which must hold. A transaction without conditions always succeeds. */
  when(...conditions: Comparison[]): Txn<Success, Failure> {
    const all = [...this.#clauses.conditions, ...conditions];
    return new Txn(this.#shared, this.#keyspace, { ...this.#clauses, conditions: all });
  }

  /** Adds operations to run if all conditions hold. Another `Txn` can be nested as an operation. */
  do<const More extends Operations>(...more: More): Txn<[...Success, ...More], Failure> {
    const success = [...this.#clauses.success, ...more] as [...Success, ...More];
    return new Txn(this.#shared, this.#keyspace, { ...this.#clauses, success });
  }

  /** Adds operations to run if any condition fails. */
  otherwise<const More extends Operations>(...more: More): Txn<Success, [...Failure, ...More]> {
    const failure = [...this.#clauses.failure, ...more] as [...Failure, ...More];
    return new Txn(this.#shared, this.#keyspace, { ...this.#clauses, failure });
  }

  get writes(): boolean {
    return [...this.#clauses.success, ...this.#clauses.failure].some((step) => step.writes);
  }

  /** Sends the transaction. A failed condition does not reject, but sets `succeeded` to false. */
  async commit(options: CallOptions = {}): Promise<TxnResult<Success, Failure>> {
    const request = this.#request(this.#keyspace);
    const { reads, writes } = partsOf(request);
    const access = { kind: this.writes ? "write" : "read", reads, writes, txn: request } as const;
    return this.#shared.caller.inOrder(access, (turn) => this.#send(request, options, turn));
  }

  /** @internal Commits as a step of a call that already has its turn. */
  commitInTurn(options: CallOptions, turn: Turn) {
    return this.#send(this.#request(this.#keyspace), options, turn);
  }

  async #send(request: DeepPartial<TxnRequest>, options: CallOptions, turn: Turn) {
    const { caller, ttlLeases } = this.#shared;
    const { puts } = partsOf(request);
    const rules = puts.some((put) => !put.lease && !put.expiry) ? permanentTxnRules : callRules;
    const stub = caller.transport.kv.txn;
    const kind = this.writes ? "write" : "read";
    const send = async (limits: CallOptions) =>
      this.#result(await caller[kind](stub, request, limits, rules, turn), this.#keyspace);
    const expiries = puts.flatMap(({ expiry }) => expiry ?? []);
    if (expiries.length === 0) return send(options);
    const remaining = caller.shareTimeLimit(rules.read(options));
    return ttlLeases.attach(expiries, remaining, (idOf) => {
      for (const put of puts) if (put.expiry) put.lease = idOf(put.expiry);
      return send(remaining());
    });
  }

  /** @deprecated This method is internal. `Txn.commit` calls it. */
  toWire(keyspace: Keyspace): DeepPartial<RequestOp> {
    return { request: { $case: "requestTxn", value: this.#request(keyspace) } } as const;
  }

  /** @deprecated This method is internal. `Txn.commit` calls it. */
  fromWire(response: ResponseOp, keyspace: Keyspace): TxnResult<Success, Failure> {
    return this.#result(responseBody(response, "responseTxn"), keyspace);
  }

  #request(keyspace: Keyspace): DeepPartial<TxnRequest> {
    const { conditions, success, failure } = this.#clauses;
    for (const condition of conditions) checkPart(condition, "condition");
    for (const step of [...success, ...failure]) checkPart(step, "step");
    return {
      compare: conditions.map((condition) => condition.toWire(keyspace)),
      success: success.map((step) => step.toWire(keyspace)),
      failure: failure.map((step) => step.toWire(keyspace)),
    };
  }

  #result(response: TxnResponse, keyspace: Keyspace): TxnResult<Success, Failure> {
    const { succeeded } = response;
    const header = headerOf(response);
    const steps = succeeded ? this.#clauses.success : this.#clauses.failure;
    const results = steps.map((step, index) =>
      step.fromWire(response.responses[index] ?? { response: undefined }, keyspace),
    );
    return { header, revision: header.revision, succeeded, results } as TxnResult<Success, Failure>;
  }
}

/** Collects the keys that a transaction may read and write, and its puts. */
function partsOf(
  { compare = [], success = [], failure = [] }: DeepPartial<TxnRequest> = {},
  parts = { reads: [] as Keys[], writes: [] as Keys[], puts: [] as Put[] },
) {
  for (const condition of compare) parts.reads.push(condition);
  for (const { request } of [...success, ...failure]) {
    if (request?.$case === "requestTxn") partsOf(request.value, parts);
    else if (request?.value)
      parts[request.$case === "requestRange" ? "reads" : "writes"].push(request.value);
    if (request?.$case === "requestPut") parts.puts.push(request.value as Put);
  }
  return parts;
}

/**
 * Checks that `part` is of the expected kind. An operation passed as a condition would otherwise be
 * sent as an empty condition.
 */
function checkPart(part: Comparison | Operation<unknown>, wanted: "condition" | "step"): void {
  const kind =
    typeof part?.toWire !== "function" ? undefined : "fromWire" in part ? "step" : "condition";
  if (kind === wanted) return;
  const maker = wanted === "step" ? "op.put, op.get or op.delete" : "compare";
  throw invalidArgument(
    `Cannot use ${kind ? `a ${kind}` : typeName(part)} as a ${wanted} of a transaction: create it with ${maker}`,
  );
}
