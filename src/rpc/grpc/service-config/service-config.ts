// The gRPC service config, which sets per-method call behaviour and uses the specification's JSON
// field names. The whole config is validated before any of it takes effect. Unknown fields are
// ignored, as the specification requires, but known fields must be valid.

import { errorText } from "../../../base/error-text.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { BackoffOptions } from "../subchannel/subchannel.ts";
import type { MethodInfo } from "../types.ts";
import { ConfigReader } from "./config-reader.ts";

/** A duration in seconds with an "s" suffix, such as "0.25s". */
export type ConfigDuration = `${number}s`;
/** The name of a status code, such as "UNAVAILABLE". */
export type StatusName = keyof typeof Status;

/** The load balancing, timeouts and retries of a channel, in gRPC's JSON format. */
export interface ServiceConfig {
  /**
   * Load-balancing policies in order of preference, such as `[{ round_robin: {} }]`. The first
   * known one is used.
   */
  readonly loadBalancingConfig?: readonly LoadBalancingConfig[];
  /** Timeouts and retry policies, each for a set of methods. */
  readonly methodConfig?: readonly MethodConfig[];
  /** Suspends retries and hedging while failures have used up half of a budget of tokens. */
  readonly retryThrottling?: {
    /** The size of the budget, at most 1,000. A failed attempt costs one token. */
    readonly maxTokens: number;
    /** The number of tokens that a successful call returns to the budget. */
    readonly tokenRatio: number;
  };
}

/** An object with a single property, which maps a balancer's name to its config. */
export type LoadBalancingConfig = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

/** The part of a service config that applies to a set of methods. */
export interface MethodConfig {
  /**
   * The methods that this entry applies to. `{}` matches every method, and `{ service }` matches
   * all methods of a service. The most specific match wins.
   */
  readonly name: readonly {
    /** The service's full name. Omit it to match every service. */
    readonly service?: string;
    /** The method's name as in the .proto file. Omit it to match the whole service. */
    readonly method?: string;
  }[];
  /**
   * The time limit of each call, such as "1.5s". An earlier deadline of the call takes precedence.
   */
  readonly timeout?: ConfigDuration;
  /** Makes calls wait for a connection instead of failing with UNAVAILABLE. Default false. */
  readonly waitForReady?: boolean;
  /** Maximum size of a request. A lower limit of the call or the channel takes precedence. */
  readonly maxRequestMessageBytes?: number;
  /** Maximum size of a response. A lower limit of the call or the channel takes precedence. */
  readonly maxResponseMessageBytes?: number;
  /** Retries a call that fails with one of the listed status codes. */
  readonly retryPolicy?: {
    /** Maximum number of attempts, including the first. Values above 5 are treated as 5. */
    readonly maxAttempts: number;
    /** The backoff before the first retry, such as "0.1s". */
    readonly initialBackoff: ConfigDuration;
    /** The limit up to which the backoff grows, such as "5s". */
    readonly maxBackoff: ConfigDuration;
    /** The factor by which the backoff grows after each retry. */
    readonly backoffMultiplier: number;
    /** The status codes that cause a retry, as names or numbers. */
    readonly retryableStatusCodes: readonly (StatusName | StatusCode)[];
  };
  /**
   * Sends further copies of a call without waiting for the first to fail. Use this only for methods
   * that are safe to run more than once.
   */
  readonly hedgingPolicy?: {
    /** Maximum number of copies, including the first. Values above 5 are treated as 5. */
    readonly maxAttempts: number;
    /** The delay between the starts of two attempts. Default "0s". */
    readonly hedgingDelay?: ConfigDuration;
    /** The status codes after which the other attempts continue. Any other code ends the call. */
    readonly nonFatalStatusCodes?: readonly (StatusName | StatusCode)[];
  };
}

/** A validated retry or hedging policy. */
export interface AttemptPolicy {
  readonly maxAttempts: number;
  /** Status codes after which another attempt is allowed. */
  readonly codes: ReadonlySet<StatusCode>;
  /** The backoff between retries. Undefined for a hedging policy. */
  readonly backoff: BackoffOptions | undefined;
  /** The delay between the starts of hedged attempts. */
  readonly hedgingDelayMs: number;
}

/** The validated config of one method. */
export interface MethodRules {
  readonly timeoutMs: number | undefined;
  readonly waitForReady: boolean | undefined;
  readonly maxSendBytes: number | undefined;
  readonly maxReceiveBytes: number | undefined;
  readonly attemptPolicy: AttemptPolicy | undefined;
}

/** A validated service config. */
export class CheckedServiceConfig {
  readonly loadBalancing: readonly LoadBalancingConfig[];
  readonly retryThrottling: ServiceConfig["retryThrottling"];
  /** Method configs, keyed by "/service/method", by "service", or by "" for the default. */
  readonly #rules = new Map<string, MethodRules>();

  /**
   * Validates a config, which is an object or JSON text. Throws a StatusError INVALID_ARGUMENT that
   * names the invalid field.
   */
  constructor(config: ServiceConfig | string, maxAttempts = maxAttemptsLimit) {
    const root = new ConfigReader(typeof config === "string" ? parseJson(config) : config, "");
    this.loadBalancing = root.list("loadBalancingConfig").map(readBalancer);
    const throttling = root.object("retryThrottling");
    this.retryThrottling = throttling && {
      maxTokens: throttling.number("maxTokens", 0.001, 1_000),
      tokenRatio: throttling.number("tokenRatio", 0.001),
    };
    for (const method of root.list("methodConfig")) this.#add(method, maxAttempts);
  }

  /** Returns the most specific config for a method, or undefined if no entry matches. */
  rulesFor(method: MethodInfo): MethodRules | undefined {
    const rules = this.#rules;
    return rules.get(method.path) ?? rules.get(method.service) ?? rules.get("");
  }

  #add(config: ConfigReader, maxAttempts: number): void {
    const rules = readRules(config, maxAttempts);
    for (const name of config.list("name")) {
      const service = name.text("service") ?? "";
      const method = name.text("method") ?? "";
      if (service === "" && method !== "")
        name.fail("method", "requires a service in the same entry");
      const key = method === "" ? service : `/${service}/${method}`;
      if (this.#rules.has(key)) name.fail("", "duplicates the name in another entry");
      this.#rules.set(key, rules);
    }
  }
}

/** The specification's upper limit on `maxAttempts`. */
const maxAttemptsLimit = 5;

function readRules(config: ConfigReader, maxAttempts: number): MethodRules {
  const retry = config.object("retryPolicy");
  const hedging = config.object("hedgingPolicy");
  if (retry && hedging) config.fail("hedgingPolicy", "cannot be combined with retryPolicy");
  return {
    timeoutMs: config.durationMs("timeout"),
    waitForReady: config.boolean("waitForReady"),
    maxSendBytes: config.bytes("maxRequestMessageBytes"),
    maxReceiveBytes: config.bytes("maxResponseMessageBytes"),
    attemptPolicy: retry
      ? readRetry(retry, maxAttempts)
      : hedging && readHedging(hedging, maxAttempts),
  };
}

function readRetry(policy: ConfigReader, maxAttempts: number): AttemptPolicy {
  const codes = readCodes(policy, "retryableStatusCodes");
  if (codes.size === 0) policy.fail("retryableStatusCodes", "must list at least one status code");
  return {
    maxAttempts: Math.min(maxAttempts, policy.count("maxAttempts", 2)),
    codes,
    backoff: {
      initialMs: policy.delayMs("initialBackoff"),
      maxMs: policy.delayMs("maxBackoff"),
      factor: policy.number("backoffMultiplier", 0.001),
      jitter: 0.2,
    },
    hedgingDelayMs: 0,
  };
}

function readHedging(policy: ConfigReader, maxAttempts: number): AttemptPolicy {
  return {
    maxAttempts: Math.min(maxAttempts, policy.count("maxAttempts", 2)),
    codes: readCodes(policy, "nonFatalStatusCodes"),
    backoff: undefined,
    hedgingDelayMs: policy.durationMs("hedgingDelay") ?? 0,
  };
}

function readCodes(policy: ConfigReader, name: string): ReadonlySet<StatusCode> {
  const codes = new Set<StatusCode>();
  for (const value of policy.values(name)) {
    const code = typeof value === "string" ? Status[value.toUpperCase() as StatusName] : value;
    const isCode = Object.values<unknown>(Status).includes(code);
    if (!isCode) policy.fail(name, `contains ${JSON.stringify(value)}, which is not a status code`);
    codes.add(code as StatusCode);
  }
  return codes;
}

function readBalancer(entry: ConfigReader): LoadBalancingConfig {
  const [name, ...others] = entry.names();
  if (name === undefined || others.length > 0)
    entry.fail("", "must have exactly one property, the balancer's name");
  entry.object(name as string);
  return entry.value as LoadBalancingConfig;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const reason = errorText(error);
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      `Cannot use the service config: it is not valid JSON: ${reason}`,
    );
  }
}
