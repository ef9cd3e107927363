// Converts a grpc-js service config to the standard form. grpc-js accepts more than the
// specification allows.

import type { ServiceConfig as TransportConfig } from "../../grpc/service-config/service-config.ts";
import { isUsablePolicy } from "../balancers/policies.ts";
import type { Status } from "../constants.ts";
import type { Untyped } from "../definitions.ts";
import { type ChannelOptions, numberOf } from "../options.ts";

/** Repeats a call that fails with one of the listed status codes. */
export interface RetryPolicy {
  /**
   * Maximum number of attempts, including the first. The option
   * "grpc-node.retry_max_attempts_limit" caps it, by default at 5.
   */
  maxAttempts: number;
  /** The backoff before the first retry, such as "0.1s". */
  initialBackoff: string;
  /** The limit up to which the backoff grows, such as "5s". */
  maxBackoff: string;
  /** The factor by which the backoff grows after each retry. */
  backoffMultiplier: number;
  /** The status codes that cause a retry, as names or numbers. */
  retryableStatusCodes: (Status | string)[];
}

/** The part of a service config that applies to a set of methods. */
export interface MethodConfig {
  /** The methods that this entry applies to. The most specific match wins. */
  name: {
    /** The service's full name. Omit it to match every service. */
    service?: string;
    /** The method's name as in the .proto file. Omit it to match the whole service. */
    method?: string;
  }[];
  /** Makes calls wait for a connection instead of failing with UNAVAILABLE. Default false. */
  waitForReady?: boolean;
  /**
   * The time limit of each call, such as "1.5s". An earlier deadline of the call takes precedence.
   */
  timeout?:
    | string
    | {
        /** The whole seconds of the duration. */
        seconds: number;
        /** The nanoseconds in addition to `seconds`. */
        nanos: number;
      };
  /** Has no effect. Use the option "grpc.max_send_message_length". */
  maxRequestBytes?: number;
  /** Has no effect. Use the option "grpc.max_receive_message_length". */
  maxResponseBytes?: number;
  /** Repeats a call that fails with one of the listed status codes. */
  retryPolicy?: RetryPolicy;
  /** Sends further copies of a call without waiting for the first to fail. */
  hedgingPolicy?: {
    /**
     * Maximum number of attempts, including the first. The option
     * "grpc-node.retry_max_attempts_limit" caps it, by default at 5.
     */
    maxAttempts: number;
    /** The delay between the starts of two attempts. Default "0s". */
    hedgingDelay?: string;
    /** The status codes after which the other attempts continue. Any other code ends the call. */
    nonFatalStatusCodes?: (Status | string)[];
  };
}

/** An object with a single property, which maps a policy's name to its config. */
export type LoadBalancingConfig = Record<string, Untyped>;

/** The load balancing, timeouts and retries of a channel, in gRPC's JSON format. */
export interface ServiceConfig {
  /** Has no effect. Use `loadBalancingConfig`. */
  loadBalancingPolicy?: string;
  /** Policies in order of preference. The first usable one applies, or else pick_first. */
  loadBalancingConfig: LoadBalancingConfig[];
  /** Timeouts and retry policies, each for a set of methods. */
  methodConfig: MethodConfig[];
  /** Suspends retries and hedging while failures have used up half of a budget of tokens. */
  retryThrottling?: {
    /** The size of the budget, at most 1,000. A failed attempt costs one token. */
    maxTokens: number;
    /** The number of tokens that a successful call returns to the budget. */
    tokenRatio: number;
  };
}

/** Returns the config in the standard form. The transport validates the result. */
export function standardConfig(
  config: Partial<ServiceConfig>,
  options: ChannelOptions,
): TransportConfig {
  const retriesEnabled = numberOf(options, "grpc.enable_retries") !== 0;
  const methodConfig = (config.methodConfig ?? []).map(
    ({ timeout, retryPolicy, hedgingPolicy, ...rest }) => ({
      ...rest,
      ...(retriesEnabled && { retryPolicy, hedgingPolicy }),
      timeout:
        typeof timeout === "object"
          ? `${(timeout.seconds + timeout.nanos / 1e9).toFixed(9)}s`
          : timeout,
    }),
  );
  const listed = config.loadBalancingConfig ?? [];
  const balancers = listed.filter(isUsablePolicy);
  // Fall back to pick_first if none of the listed policies is supported.
  if (listed.length > 0) balancers.push({ pick_first: {} });
  return { ...config, methodConfig, loadBalancingConfig: balancers } as TransportConfig;
}
