// The Selector interface, which chooses the node for each call.

import type { StatusError } from "../../base/status.ts";
import type { ServiceNode, ServiceRecord } from "../registry/registry.ts";

/** Restricts or directs the choice of a node for one call. */
export interface SelectOptions {
  /** Filters that a node must all pass. See `byVersion`, `byEndpoint` and `byLabel`. */
  readonly filters?: readonly ((service: ServiceRecord) => ServiceRecord | undefined)[];
  /**
   * The routing key for the "hash" strategy. Calls with the same key go to the same node while it
   * is available.
   */
  readonly key?: string;
}

/** Reports a call's progress on a node. Each "started" is followed by one "ended". */
export type Mark =
  | {
      /** The call is being sent to the node. */
      readonly type: "started";
    }
  | {
      /** The call has finished, successfully or not. */
      readonly type: "ended";
      /** How long the call took on this node. */
      readonly latencyMs: number;
      /** The failure, if the call did not succeed. */
      readonly error?: StatusError;
    };

/** Chooses the node for each call. `NodeSelector` is the default implementation. */
export interface Selector {
  /**
   * Returns a function that yields a node on each call. It avoids repeats while untried nodes
   * remain, so retries go elsewhere. Rejects with NOT_FOUND if no node passes the filters.
   */
  select(service: string, options?: SelectOptions): Promise<() => ServiceNode>;
  /**
   * Records the start or result of a call. The selector uses this to avoid failing, slow or busy
   * nodes.
   */
  mark(service: string, node: ServiceNode, mark: Mark): void;
  /** Discards everything that `mark` recorded for the service. */
  reset(service: string): void;
  /** Releases the selector's watches and statistics. */
  close(): Promise<void>;
}
