// The interface through which a `UnaryCall` uses its `Caller`.

import type { StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { CallOptions as RpcCallOptions } from "../../rpc/grpc/client-types.ts";
import type { Retries } from "../../rpc/retry/retries.ts";
import type { CallOrder } from "./call-order.ts";
import type { TokenSource } from "./credentials.ts";
import type { Transport } from "./grpc-transport.ts";

export type Limits = { readonly signal?: AbortSignal | undefined; readonly timeoutMs: number };

export interface CallHost {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly order: CallOrder;
  readonly tokens: TokenSource | undefined;
  readonly closed: boolean;
  readonly closeSignal: AbortSignal;
  readonly allowsRetries: boolean;
  /** The latest failure to reach the server, until a call succeeds. */
  outage: StatusError | undefined;
  newRetries(): Retries;
  isStaleToken(error: unknown): boolean;
  logIn(signal: AbortSignal | undefined, deadlineMs: number): Promise<unknown>;
  waitFor(what: string, limits: Limits, run: () => Promise<void>): Promise<void>;
  rpcOptions(signal: AbortSignal | undefined, deadlineMs: number, token?: string): RpcCallOptions;
}
