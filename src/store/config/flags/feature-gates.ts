// etcd's feature gates: their stages and defaults, and the parser for --feature-gates.

import { defineFlag, FlagValueError, parseList } from "./flag.ts";

/**
 * Stage and default of each gate. Unlike etcd, Portal enables CompactHashCheck by default because
 * it is very cheap.
 */
const gates = {
  CompactHashCheck: ["alpha", true],
  FastLeaseKeepAlive: ["beta", true],
  InitialCorruptCheck: ["alpha", false],
  LeaseCheckpoint: ["alpha", false],
  LeaseCheckpointPersist: ["alpha", false],
  PriorityRequest: ["alpha", false],
  SetMemberLocalAddr: ["alpha", false],
  StopGRPCServiceOnDefrag: ["alpha", false],
  TxnModeWriteWithSharedBuffer: ["beta", true],
} as const satisfies Readonly<Record<string, readonly ["alpha" | "beta", boolean]>>;

export type FeatureGate = keyof typeof gates;

const gateNames = Object.keys(gates) as readonly FeatureGate[];
const stageGates: readonly string[] = ["AllAlpha", "AllBeta"];

/** The other gates control behaviour that Portal always has or does not implement. */
const gatesWithEffect: readonly FeatureGate[] = [
  "CompactHashCheck",
  "InitialCorruptCheck",
  "SetMemberLocalAddr",
];

export interface FeatureGates {
  readonly enabled: ReadonlySet<FeatureGate>;
  /** Gates that the flag names but that have no effect in Portal. */
  readonly ignored: readonly string[];
}

/** Declares the flag that sets the feature gates. */
export function featureGates<Name extends string>(name: Name) {
  const defaults = gatesWithEffect.map((gate) => `${gate} (default ${gates[gate][1]})`).join(", ");
  const help = `Features to enable or disable, as Name=true,Name=false. The gates are ${defaults}, ${stageGates.join(" and ")}. etcd's other gates are accepted and have no effect.`;
  return defineFlag(name, "list", "", help, parseFeatureGates);
}

/** A value for a single gate takes precedence over a value for its whole stage. */
export function parseFeatureGates(text: string): FeatureGates {
  const assignments = parseList(text).map(parseAssignment);
  const values = new Map(assignments);
  const isEnabled = (name: FeatureGate) => {
    const [stage, isEnabledByDefault] = gates[name];
    const stageValue = values.get(stage === "alpha" ? "AllAlpha" : "AllBeta");
    return values.get(name) ?? stageValue ?? isEnabledByDefault;
  };
  const effective = [...stageGates, ...gatesWithEffect];
  return {
    enabled: new Set(gateNames.filter(isEnabled)),
    ignored: assignments.map(([name]) => name).filter((name) => !effective.includes(name)),
  };
}

function parseAssignment(assignment: string): [name: string, isEnabled: boolean] {
  const [name = "", state = ""] = assignment.split("=").map((part) => part.trim());
  if (!Object.hasOwn(gates, name) && !stageGates.includes(name)) {
    throw new FlagValueError(`unrecognized feature gate: ${name}`);
  }
  if (!/^(1|t|true|0|f|false)$/i.test(state)) {
    throw new FlagValueError(`invalid value of ${name}=${state}, it must be true or false`);
  }
  return [name, /^(1|t|true)$/i.test(state)];
}
