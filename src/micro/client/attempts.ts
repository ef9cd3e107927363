// Selects a node for a call and handles failover and retries.
//
// If a node certainly did not execute the call, the next node is tried immediately, and this does
// not count as a retry. Any other failure is retried only for an idempotent call, after a backoff
// and on another node if possible.

import { errorText } from "../../base/error-text.ts";
import { Status, type StatusCode, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import { Retries, type RetryRule } from "../../rpc/retry/retries.ts";
import type { Call } from "../call/call.ts";
import type { CallDeadline } from "../call/call-deadline.ts";
import type { ServiceNode } from "../registry/registry.ts";
import type { Selector } from "../selector/selector.ts";
import { asPossiblyExecuted } from "../transport/calls/call-error.ts";
import type { Connections, Route } from "../transport/connections.ts";
import { asUsageError } from "../usage-error.ts";
import type { CircuitBreakers } from "./circuit-breakers.ts";
import type { StreamOptions } from "./client.ts";
import type { DirectNodes } from "./direct-nodes.ts";

export interface AttemptsDependencies {
  /** If undefined, every call must specify an address. */
  readonly selector: Selector | undefined;
  /**
   * Describes the selector's source for error messages, such as "the portal registry at
   * 127.0.0.1:2379".
   */
  readonly registryName: string;
  readonly direct: DirectNodes;
  readonly connections: Connections;
  /** Undefined if circuit breakers are disabled. */
  readonly breakers: CircuitBreakers | undefined;
  readonly clock: Clock;
}

/** The status codes on which an idempotent call is retried. */
const retryableCodes: ReadonlySet<StatusCode> = new Set([
  Status.UNAVAILABLE,
  Status.DEADLINE_EXCEEDED,
  Status.RESOURCE_EXHAUSTED,
  Status.ABORTED,
]);

const backoff = { initialMs: 100, maxMs: 10_000, jitter: "half" } as const;

/**
 * Makes one attempt, and calls `ended` when the attempt is over. If it rejects, `Attempts` calls
 * `ended` for it.
 */
export type Attempt<Result> = (
  route: Route,
  ended: (error?: unknown) => void,
) => Promise<{ readonly result: Result }>;

export class Attempts {
  readonly #rule: RetryRule;
  readonly #dependencies: AttemptsDependencies;

  /** `retries` limits the attempts after the first. A refused connection does not count. */
  constructor(retries: number, dependencies: AttemptsDependencies) {
    this.#rule = { maxAttempts: 1 + retries, codes: retryableCodes, backoff };
    this.#dependencies = dependencies;
  }

  /**
   * Runs attempts until one succeeds or no retry is allowed. `canRepeat` is checked after each
   * failure. Keeps `time.waitingFor` up to date for the timeout error.
   */
  async run<Result>(
    call: Call,
    time: CallDeadline,
    options: StreamOptions & { readonly isIdempotent: boolean },
    attempt: Attempt<Result>,
    canRepeat: () => boolean = () => true,
  ): Promise<Result> {
    const { registryName, direct, clock } = this.#dependencies;
    let retries: Retries | undefined;
    const pause = async (failure: StatusError) => {
      time.waitingFor = `another attempt after this failure: ${failure.message}`;
      const shouldRetry = await retries?.pause({ signal: call.signal });
      time.check();
      if (!shouldRetry) throw failure;
    };
    const findNodes = () => {
      time.waitingFor = registryName;
      return this.#nodesFor(call, options);
    };
    let nodes = await findNodes();
    let failure: StatusError | undefined;
    let hasPaused = false;
    let mayHaveExecuted = false;
    for (;;) {
      const node = nodes();
      if (node === undefined) {
        if (failure === undefined) throw circuitsAreOpen(call);
        if (!hasPaused) await pause(failure);
        hasPaused = false;
        nodes = await findNodes().catch((error: unknown) => {
          throw mayHaveExecuted ? asPossiblyExecuted(error) : error;
        });
        continue;
      }
      time.waitingFor = node.address;
      const outcome = await this.#try(call, node, attempt);
      if ("result" in outcome) return outcome.result;
      time.check();
      const { error, notExecuted } = outcome;
      if (options.address !== undefined && notExecuted && isMalformed(error.cause))
        throw asUsageError(error.cause);
      failure = mayHaveExecuted ? asPossiblyExecuted(error) : error;
      mayHaveExecuted ||= !notExecuted;
      const isServiceAbsent = notExecuted || error.code === Status.UNIMPLEMENTED;
      if (isServiceAbsent) direct.markStale(node.address);
      retries ??= new Retries(this.#rule, { clock });
      // A custom transport may use any code for a call that it could not start.
      const code = notExecuted ? Status.UNAVAILABLE : error.code;
      if (!retries.allows({ code, notExecuted }, options.isIdempotent) || !canRepeat())
        throw failure;
      hasPaused = !notExecuted;
      if (hasPaused) await pause(failure);
    }
  }

  /**
   * Returns a function that yields each node once and then undefined. It skips nodes whose circuit
   * is open.
   */
  async #nodesFor(call: Call, options: StreamOptions): Promise<() => ServiceNode | undefined> {
    const next = await this.#select(call, options);
    const tried = new Set<string>();
    return () => {
      for (;;) {
        const node = next();
        if (tried.has(node.id)) return undefined;
        tried.add(node.id);
        if (this.#dependencies.breakers?.allows(circuitOf(call, node)) ?? true) return node;
      }
    };
  }

  async #select(call: Call, options: StreamOptions): Promise<() => ServiceNode> {
    const { direct, selector } = this.#dependencies;
    const { address, filters, key } = options;
    if (address !== undefined) {
      const node = await direct.at(address, call.service, call.timeLeftMs());
      return () => node;
    }
    if (selector === undefined) {
      const text = `Cannot find ${call.service}: the client has neither a registry nor an address`;
      throw new StatusError(Status.FAILED_PRECONDITION, text, { notExecuted: true });
    }
    return selector.select(call.service, {
      ...(filters && { filters }),
      ...(key !== undefined && { key: String(key) }),
    });
  }

  async #try<Result>(
    call: Call,
    node: ServiceNode,
    attempt: Attempt<Result>,
  ): Promise<
    { readonly result: Result } | { readonly error: StatusError; readonly notExecuted: boolean }
  > {
    const { connections, clock, selector, breakers } = this.#dependencies;
    const route = connections.to(node);
    const startedMs = clock.now();
    call.peer = node.address;
    selector?.mark(call.service, node, { type: "started" });
    let hasEnded = false;
    const ended = (error?: unknown) => {
      if (hasEnded) return;
      hasEnded = true;
      route[Symbol.dispose]();
      const cause = error !== undefined && call.signal.aborted ? call.signal.reason : error;
      const status = cause === undefined ? undefined : toStatusError(cause);
      const latencyMs = clock.now() - startedMs;
      const mark = { type: "ended", latencyMs, ...(status && { error: status }) } as const;
      selector?.mark(call.service, node, mark);
      breakers?.ended(circuitOf(call, node), status);
    };
    try {
      return await attempt(route, ended);
    } catch (error) {
      ended(error);
      return { error: toStatusError(error), notExecuted: route.transport.wasNotExecuted(error) };
    }
  }
}

/** Reports whether a connection failed because the address is malformed, which no retry can fix. */
function isMalformed(cause: unknown): boolean {
  return cause instanceof StatusError && cause.code === Status.INVALID_ARGUMENT;
}

function circuitOf(call: Call, node: ServiceNode): string {
  return `${node.id} ${node.address} ${call.service}/${call.endpoint}`;
}

function circuitsAreOpen(call: Call): StatusError {
  const text = `Cannot call ${call.service}/${call.endpoint}: most recent calls failed, so the circuit breaker is open`;
  return new StatusError(Status.UNAVAILABLE, `${text} for every node`);
}

function toStatusError(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  const text = errorText(error);
  return new StatusError(Status.UNKNOWN, text, { cause: error });
}
