// Converts a grpc-js service config to the standard form. grpc-js accepts more than the
// specification allows.

import type { ServiceConfig as TransportConfig } from "../../grpc/service-config/service-config.ts";
import { isUsablePolicy } from "../balancers/policies.ts";
import type { Status } from "../constants.ts";
import type { Untyped } from "../definitions.ts";
import { type ChannelOptions, numberOf } from "../options.ts";

export interface RetryPolicy {
  maxAttempts: number;
  initialBackoff: string;
  maxBackoff: string;
  backoffMultiplier: number;
  retryableStatusCodes: (Status | string)[];
}

export interface MethodConfig {
  name: { service?: string; method?: string }[];
  waitForReady?: boolean;
  timeout?: string | { seconds: number; nanos: number };
  maxRequestBytes?: number;
  maxResponseBytes?: number;
  retryPolicy?: RetryPolicy;
  hedgingPolicy?: {
    maxAttempts: number;
    hedgingDelay?: string;
    nonFatalStatusCodes?: (Status | string)[];
  };
}

export type LoadBalancingConfig = Record<string, Untyped>;

export interface ServiceConfig {
  loadBalancingPolicy?: string;
  loadBalancingConfig: LoadBalancingConfig[];
  methodConfig: MethodConfig[];
  retryThrottling?: { maxTokens: number; tokenRatio: number };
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
