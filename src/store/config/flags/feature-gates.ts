// etcd's feature gates: which there are, what they are when nobody says anything, and how their text is read.

import { type Flag, FlagValueError, list } from "./flag.ts";

/** Stage and default. Portal compares hashes of compactions by default, since that costs next to nothing. */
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
const stages = { AllAlpha: "alpha", AllBeta: "beta" } as const;

/** Gates that change something here; the others are what Portal does anyway, or does not have. */
const gatesWithEffect: ReadonlySet<string> = new Set([
  "AllAlpha",
  "AllBeta",
  "CompactHashCheck",
  "InitialCorruptCheck",
  "SetMemberLocalAddr",
]);

export function featureGates(help: string): Flag<readonly string[]> {
  const flag = list("", help);
  const parse = (value: string) => {
    const settings = flag.parse(value);
    for (const setting of settings) readSetting(setting);
    return settings;
  };
  return { ...flag, parse };
}

/** Which features are on. What is said of one gate counts more than what is said of its whole stage. */
export function featuresFrom(settings: readonly string[]): ReadonlySet<FeatureGate> {
  const said = new Map(settings.map(readSetting));
  const isOn = (name: FeatureGate) => {
    const [stage, isOnByDefault] = gates[name];
    const ofStage = said.get(stage === "alpha" ? "AllAlpha" : "AllBeta");
    return said.get(name) ?? ofStage ?? isOnByDefault;
  };
  return new Set(gateNames.filter(isOn));
}

/** Gates that were named and that nothing here depends on. */
export function idleGates(settings: readonly string[]): string[] {
  return settings
    .map((setting) => readSetting(setting)[0])
    .filter((name) => !gatesWithEffect.has(name));
}

function readSetting(setting: string): [name: string, isOn: boolean] {
  const [name = "", state = ""] = setting.split("=").map((part) => part.trim());
  if (!Object.hasOwn(gates, name) && !Object.hasOwn(stages, name)) {
    throw new FlagValueError(`unrecognized feature gate: ${name}`);
  }
  if (!/^(1|t|true|0|f|false)$/i.test(state)) {
    throw new FlagValueError(`invalid value of ${name}=${state}, it must be true or false`);
  }
  return [name, /^(1|t|true)$/i.test(state)];
}
