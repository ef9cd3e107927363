// Flags of etcd 3.3 to 3.6 that 3.7 refuses, and that kubeadm, charts and old units still give. Each works as its
// successor does, or is said to be gone; on the command line, in the environment and in files alike.

import type { FeatureGate } from "./feature-gates.ts";
import { boolean, type Flag, text } from "./flag.ts";
import { type FlagName, flags, isFlagName } from "./flag-table.ts";

export interface OlderFlag extends Flag<unknown> {
  /** What says the same today; undefined when nothing does. */
  readonly successor?: (value: string) => readonly [FlagName, string];
  /** Where leaving it out would give another server than was asked for: what to do. */
  readonly objection?: (value: string) => string | undefined;
}

const truth = boolean(false, "");
const word = text("", "");

const table: Readonly<Record<string, OlderFlag>> = {
  "experimental-initial-corrupt-check": gate("InitialCorruptCheck"),
  "experimental-compact-hash-check-enabled": gate("CompactHashCheck"),
  "experimental-enable-lease-checkpoint": gate("LeaseCheckpoint"),
  "experimental-enable-lease-checkpoint-persist": gate("LeaseCheckpointPersist"),
  "experimental-stop-grpc-service-on-defrag": gate("StopGRPCServiceOnDefrag"),
  "experimental-txn-mode-write-with-shared-buffer": gate("TxnModeWriteWithSharedBuffer"),
  "experimental-set-member-localaddr": gate("SetMemberLocalAddr"),
  "experimental-snapshot-catch-up-entries": renamed("snapshot-catchup-entries"),
  "experimental-wait-cluster-ready-timeout": word,
  "experimental-enable-v2v3": word,
  "log-output": renamed("log-outputs"),
  "log-package-levels": word,
  debug: { ...truth, successor: (value) => ["log-level", truth.parse(value) ? "debug" : "info"] },
  "enable-v2": truth,
  "ca-file": replacedBy("--trusted-ca-file with --client-cert-auth"),
  "peer-ca-file": replacedBy("--peer-trusted-ca-file with --peer-client-cert-auth"),
  proxy: replacedBy("the command `gateway start` or `grpc-proxy start`"),
  "proxy-failure-wait": word,
  "proxy-refresh-interval": word,
  "proxy-dial-timeout": word,
  "proxy-write-timeout": word,
  "proxy-read-timeout": word,
};

export function olderFlag(name: string): OlderFlag | undefined {
  if (Object.hasOwn(table, name)) return table[name];
  const graduated = /^experimental-(.*)/.exec(name)?.[1] ?? "";
  return isFlagName(graduated) ? renamed(graduated) : undefined;
}

/** A flag of today or an older one. */
export function anyFlag(name: string): Flag<unknown> | undefined {
  return isFlagName(name) ? flags[name] : olderFlag(name);
}

/** The same settings under today's names, which win where both are given. The values must have been checked. */
export function underTodaysNames(
  given: ReadonlyMap<string, string>,
  warnings: string[],
): Map<FlagName, string> {
  const texts = new Map<FlagName, string>();
  for (const [name, value] of given) if (isFlagName(name)) texts.set(name, value);
  for (const [name, value] of given) {
    const older = olderFlag(name);
    if (older === undefined) continue;
    if (older.successor === undefined) {
      warnings.push(`--${name} is gone and is ignored. ${older.objection?.(value) ?? ""}`.trim());
      continue;
    }
    const [successor, meaning] = older.successor(value);
    const set = texts.get(successor);
    // Of two words on one gate the last counts.
    if (successor === "feature-gates") texts.set(successor, set ? `${meaning},${set}` : meaning);
    else texts.set(successor, set ?? meaning);
    const today = successor === "feature-gates" ? `${successor}=${meaning}` : successor;
    warnings.push(`--${name} is deprecated: use --${today}`);
  }
  return texts;
}

function gate(name: FeatureGate): OlderFlag {
  return { ...truth, successor: (value) => ["feature-gates", `${name}=${value}`] };
}

function renamed(name: FlagName): OlderFlag {
  return { ...flags[name], successor: (value) => [name, value] };
}

function replacedBy(what: string): OlderFlag {
  return { ...word, objection: (value) => (/^(off)?$/.test(value) ? undefined : `Use ${what}.`) };
}
