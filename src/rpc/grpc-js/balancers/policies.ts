// The load-balancing policies that grpc-js adds to the transport's, and their configs. As in
// grpc-js, a service config may list an unknown or invalid policy, and the next one is then used.

import { systemClock } from "../../../io/time/clock.ts";
import type { BalancerWorld } from "../../grpc/balancer/balancer.ts";
import { builtInPickers, spreadBalancers } from "../../grpc/balancer/choose-balancer.ts";
import type { Picker } from "../../grpc/balancer/spread-balancer.ts";
import { ConfigReader } from "../../grpc/service-config/config-reader.ts";
import type { LoadBalancingConfig } from "../../grpc/service-config/service-config.ts";
import { LogVerbosity } from "../constants.ts";
import { log } from "../logging.ts";
import { messageOf } from "../statuses.ts";
import { LoadWeights } from "./load-weights.ts";
import { type EjectionRule, OutlierDetection } from "./outlier-detection.ts";

type Config = Readonly<Record<string, unknown>>;
type PickerFactory = (config: Config, dependencies: BalancerWorld) => Picker;

const ownPickers = {
  outlier_detection: outlierDetection,
  weighted_round_robin: weightedRoundRobin,
};
const pickers: ReadonlyMap<string, PickerFactory> = new Map(
  Object.entries({ ...builtInPickers, ...ownPickers }),
);

/** The factories of the `outlier_detection` and `weighted_round_robin` policies. */
export const balancers = spreadBalancers(ownPickers);

/** Returns false, and logs the reason, if the entry names a policy but its config is invalid. */
export function isUsablePolicy(entry: LoadBalancingConfig): boolean {
  const [name = "", config = {}] = Object.entries(entry ?? {})[0] ?? [];
  try {
    pickers.get(name)?.(config, { clock: systemClock, random: Math.random });
    return true;
  } catch (error) {
    log(LogVerbosity.ERROR, `Ignoring the load-balancing policy ${name}: ${messageOf(error)}`);
    return false;
  }
}

/** Returns the name of the policy that makes the connections, which connection errors mention. */
export function policyNameOf(entries: readonly LoadBalancingConfig[]): string {
  const [name, config] = firstKnown(entries) ?? ["pick_first"];
  return name === "outlier_detection"
    ? policyNameOf(config?.child_policy as LoadBalancingConfig[])
    : name;
}

function firstKnown(entries: readonly LoadBalancingConfig[]): [string, Config] | undefined {
  return entries
    .flatMap((entry) => Object.entries(entry ?? {}))
    .find(([name]) => name === "pick_first" || pickers.has(name));
}

function outlierDetection(config: Config, dependencies: BalancerWorld): Picker {
  const reader: ConfigReader = new ConfigReader(config, "outlier_detection");
  const [name = "", childConfig = {}] =
    firstKnown(reader.values("child_policy") as LoadBalancingConfig[]) ?? [];
  const createChild = pickers.get(name);
  if (createChild === undefined)
    reader.fail("child_policy", "must list a supported policy other than pick_first");
  const bySuccessRate = reader.object("success_rate_ejection");
  const byFailures = reader.object("failure_percentage_ejection");
  const options = {
    intervalMs: durationMsOf(reader, "interval", 10_000),
    baseEjectionMs: durationMsOf(reader, "base_ejection_time", 30_000),
    maxEjectionMs: durationMsOf(reader, "max_ejection_time", 300_000),
    maxEjectionPercent: numberOf(reader, "max_ejection_percent", 10, 100),
    successRate: bySuccessRate && {
      ...ruleOf(bySuccessRate, 100),
      deviations: numberOf(bySuccessRate, "stdev_factor", 1_900) / 1_000,
    },
    failurePercentage: byFailures && {
      ...ruleOf(byFailures, 50),
      threshold: numberOf(byFailures, "threshold", 85, 100),
    },
  };
  return new OutlierDetection(options, {
    ...dependencies,
    child: createChild(childConfig, dependencies),
  });
}

function ruleOf(reader: ConfigReader, defaultMinCalls: number): EjectionRule {
  return {
    enforcementPercent: numberOf(reader, "enforcement_percentage", 100, 100),
    minEndpoints: numberOf(reader, "minimum_hosts", 5),
    minCalls: numberOf(reader, "request_volume", defaultMinCalls),
  };
}

function weightedRoundRobin(config: Config, dependencies: BalancerWorld): Picker {
  const reader = new ConfigReader(config, "weighted_round_robin");
  const options = {
    blackoutMs: durationMsOf(reader, "blackout_period", 10_000),
    expirationMs: durationMsOf(reader, "weight_expiration_period", 180_000),
    updateMs: Math.max(100, durationMsOf(reader, "weight_update_period", 1_000)),
    errorPenalty: numberOf(reader, "error_utilization_penalty", 1),
  };
  return new LoadWeights(options, dependencies);
}

function numberOf(reader: ConfigReader, name: string, fallback: number, max?: number): number {
  return (reader.value[name] ?? undefined) === undefined ? fallback : reader.number(name, 0, max);
}

/** Reads a duration, which is either text such as "1.5s" or an object with seconds and nanos. */
function durationMsOf(reader: ConfigReader, name: string, fallback: number): number {
  const value = reader.value[name] ?? undefined;
  if (typeof value !== "object") return reader.durationMs(name) ?? fallback;
  const { seconds = 0, nanos = 0 } = value as Partial<Duration>;
  const durationMs = durationToMs({ seconds: Number(seconds), nanos });
  return durationMs >= 0
    ? durationMs
    : reader.fail(name, "must be a duration that is not negative");
}

/** A duration in the form that grpc-js uses in service configs. */
export interface Duration {
  /** The whole seconds of the duration. */
  seconds: number;
  /** The nanoseconds in addition to `seconds`. */
  nanos: number;
}

/** Converts a duration to whole milliseconds, dropping any fraction. */
export function durationToMs({ seconds, nanos }: Duration): number {
  return Math.trunc(seconds * 1000 + nanos / 1e6);
}

/** Parses text such as "1.5s". Returns null for any other text. */
export function parseDuration(text: string): Duration | null {
  const [, seconds, fraction = ""] = /^(\d+)(?:\.(\d+))?s$/.exec(text) ?? [];
  if (seconds === undefined) return null;
  return { seconds: Number(seconds), nanos: Number(fraction.padEnd(9, "0").slice(0, 9)) };
}
