// The Selector interface, which chooses the node for each call.

import type { StatusError } from "../../base/status.ts";
import type { ServiceNode, ServiceRecord } from "../registry/registry.ts";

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
  | { readonly type: "started" }
  | { readonly type: "ended"; readonly latencyMs: number; readonly error?: StatusError };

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
  close(): Promise<void>;
}
