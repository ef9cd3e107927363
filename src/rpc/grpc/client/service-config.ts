// gRPC's service config: how the calls of a service are made, method by method, with the JSON names of the
// specification. It is checked as a whole before any of it is used; what is not known here is ignored, as
// the specification asks, and what is known must be right.

import { errorText } from "../../../base/error-text.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { MethodInfo } from "../types.ts";
import type { BackoffOptions } from "./backoff.ts";
import { ConfigReader } from "./config-reader.ts";

/** Seconds with an "s" behind them: "0.25s". */
export type ConfigDuration = `${number}s`;
export type StatusName = keyof typeof Status;

export interface ServiceConfig {
  /** The first whose name is known is taken: `[{ round_robin: {} }]`. */
  readonly loadBalancingConfig?: readonly LoadBalancingConfig[];
  readonly methodConfig?: readonly MethodConfig[];
  readonly retryThrottling?: { readonly maxTokens: number; readonly tokenRatio: number };
}

/** One entry: a balancer's name and what it is told. */
export type LoadBalancingConfig = Readonly<Record<string, Readonly<Record<string, unknown>>>>;

export interface MethodConfig {
  /** `{}` is every method, `{ service }` all of one service. The closest name counts. */
  readonly name: readonly { readonly service?: string; readonly method?: string }[];
  readonly timeout?: ConfigDuration;
  readonly waitForReady?: boolean;
  readonly maxRequestMessageBytes?: number;
  readonly maxResponseMessageBytes?: number;
  /** Tries again after a failure. */
  readonly retryPolicy?: {
    /** The first one included; more than five count as five. */
    readonly maxAttempts: number;
    readonly initialBackoff: ConfigDuration;
    readonly maxBackoff: ConfigDuration;
    readonly backoffMultiplier: number;
    readonly retryableStatusCodes: readonly (StatusName | StatusCode)[];
  };
  /** Sends the same call again before the first has failed. Only for methods that may run twice. */
  readonly hedgingPolicy?: {
    readonly maxAttempts: number;
    readonly hedgingDelay?: ConfigDuration;
    readonly nonFatalStatusCodes?: readonly (StatusName | StatusCode)[];
  };
}

/** When and how often a call is made again. */
export interface RepeatPolicy {
  readonly attemptsMax: number;
  /** After these, another attempt may follow. */
  readonly codes: ReadonlySet<StatusCode>;
  /** Between failures; undefined for hedging. */
  readonly backoff: BackoffOptions | undefined;
  /** Between the starts of attempts, when hedging. */
  readonly hedgingDelayMs: number;
}

/** What one method's calls are held to. */
export interface MethodRules {
  readonly timeoutMs: number | undefined;
  readonly waitForReady: boolean | undefined;
  readonly maxSendBytes: number | undefined;
  readonly maxReceiveBytes: number | undefined;
  readonly repeat: RepeatPolicy | undefined;
}

/** A service config that has been checked. */
export class CheckedServiceConfig {
  readonly loadBalancing: readonly LoadBalancingConfig[];
  readonly retryThrottling: ServiceConfig["retryThrottling"];
  /** By "/service/method" or "service"; "" is for all. */
  readonly #rules = new Map<string, MethodRules>();

  /** Throws a StatusError INVALID_ARGUMENT that names what is wrong, and where. Also takes JSON. */
  constructor(config: ServiceConfig | string) {
    const root = new ConfigReader(typeof config === "string" ? parseJson(config) : config, "");
    this.loadBalancing = root.list("loadBalancingConfig").map(readBalancer);
    const throttling = root.object("retryThrottling");
    this.retryThrottling = throttling && {
      maxTokens: throttling.number("maxTokens", 0.001, 1_000),
      tokenRatio: throttling.number("tokenRatio", 0.001),
    };
    for (const method of root.list("methodConfig")) this.#add(method);
  }

  /** Undefined where nothing is said about the method. */
  rulesFor(method: MethodInfo): MethodRules | undefined {
    const rules = this.#rules;
    return rules.get(method.path) ?? rules.get(method.service) ?? rules.get("");
  }

  #add(config: ConfigReader): void {
    const rules = readRules(config);
    for (const name of config.list("name")) {
      const service = name.text("service") ?? "";
      const method = name.text("method") ?? "";
      if (service === "" && method !== "") name.fail("method", "needs a service beside it");
      const key = method === "" ? service : `/${service}/${method}`;
      if (this.#rules.has(key)) name.fail("", "names what another entry has already named");
      this.#rules.set(key, rules);
    }
  }
}

/** The specification's limit for what a config may ask. */
const attemptsMax = 5;

function readRules(config: ConfigReader): MethodRules {
  const retry = config.object("retryPolicy");
  const hedging = config.object("hedgingPolicy");
  if (retry && hedging) config.fail("hedgingPolicy", "can not stand beside a retryPolicy");
  return {
    timeoutMs: config.durationMs("timeout"),
    waitForReady: config.boolean("waitForReady"),
    maxSendBytes: config.bytes("maxRequestMessageBytes"),
    maxReceiveBytes: config.bytes("maxResponseMessageBytes"),
    repeat: retry ? readRetry(retry) : hedging && readHedging(hedging),
  };
}

function readRetry(policy: ConfigReader): RepeatPolicy {
  const codes = readCodes(policy, "retryableStatusCodes");
  if (codes.size === 0) policy.fail("retryableStatusCodes", "must name at least one status");
  return {
    attemptsMax: Math.min(attemptsMax, policy.count("maxAttempts", 2)),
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

function readHedging(policy: ConfigReader): RepeatPolicy {
  return {
    attemptsMax: Math.min(attemptsMax, policy.count("maxAttempts", 2)),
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
    if (!isCode) policy.fail(name, `has ${JSON.stringify(value)}, which is no status`);
    codes.add(code as StatusCode);
  }
  return codes;
}

function readBalancer(entry: ConfigReader): LoadBalancingConfig {
  const [name, ...others] = entry.names();
  if (name === undefined || others.length > 0) entry.fail("", "must have one name, the balancer's");
  entry.object(name as string);
  return entry.value as LoadBalancingConfig;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const why = errorText(error);
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      `Cannot use the service config: it is no JSON: ${why}`,
    );
  }
}
