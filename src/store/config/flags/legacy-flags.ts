// Flags of etcd 3.3 to 3.6 that etcd 3.7 rejects, but that kubeadm, Helm charts and old systemd
// units still pass. Each one is translated to its successor or ignored with a warning, whether it
// comes from the command line, the environment or a file.

import type { FeatureGate } from "./feature-gates.ts";
import { boolean, type Flag, text } from "./flag.ts";
import { type FlagName, flags, isFlagName } from "./flag-table.ts";

/** The part of a flag that is needed to recognize and check its value. */
export type FlagSyntax = Pick<Flag, "kind" | "parse">;

export interface LegacyFlag extends FlagSyntax {
  /** Returns the equivalent current flag and its value. Absent if there is no equivalent. */
  readonly successor?: (value: string) => readonly [FlagName, string];
  /**
   * Returns migration advice if ignoring this value would start a server that differs from the one
   * requested.
   */
  readonly migrationHint?: (value: string) => string | undefined;
}

const anyBoolean = boolean("", false, "");
const anyText = text("", "", "");

/** The legacy flags by name, except for current flags with the prefix "experimental-". */
export const legacyFlags: Readonly<Record<string, LegacyFlag>> = {
  "experimental-initial-corrupt-check": gate("InitialCorruptCheck"),
  "experimental-compact-hash-check-enabled": gate("CompactHashCheck"),
  "experimental-enable-lease-checkpoint": gate("LeaseCheckpoint"),
  "experimental-enable-lease-checkpoint-persist": gate("LeaseCheckpointPersist"),
  "experimental-stop-grpc-service-on-defrag": gate("StopGRPCServiceOnDefrag"),
  "experimental-txn-mode-write-with-shared-buffer": gate("TxnModeWriteWithSharedBuffer"),
  "experimental-set-member-localaddr": gate("SetMemberLocalAddr"),
  "experimental-snapshot-catch-up-entries": renamed("snapshot-catchup-entries"),
  "experimental-wait-cluster-ready-timeout": anyText,
  "experimental-enable-v2v3": anyText,
  "log-output": renamed("log-outputs"),
  "log-package-levels": anyText,
  debug: {
    ...anyBoolean,
    successor: (value) => ["log-level", anyBoolean.read(value) ? "debug" : "info"],
  },
  "enable-v2": anyBoolean,
  "next-cluster-version-compatible": anyBoolean,
  "ca-file": replacedBy("--trusted-ca-file with --client-cert-auth"),
  "peer-ca-file": replacedBy("--peer-trusted-ca-file with --peer-client-cert-auth"),
  proxy: replacedBy("the command `gateway start` or `grpc-proxy start`"),
  "proxy-failure-wait": anyText,
  "proxy-refresh-interval": anyText,
  "proxy-dial-timeout": anyText,
  "proxy-write-timeout": anyText,
  "proxy-read-timeout": anyText,
};

/** Looks up a legacy flag. Every current flag is also accepted with the prefix "experimental-". */
export function legacyFlag(name: string): LegacyFlag | undefined {
  if (Object.hasOwn(legacyFlags, name)) return legacyFlags[name];
  const graduated = /^experimental-(.*)/.exec(name)?.[1] ?? "";
  return isFlagName(graduated) ? renamed(graduated) : undefined;
}

/** Looks up a current or legacy flag. */
export function anyFlag(name: string): FlagSyntax | undefined {
  return isFlagName(name) ? flags[name] : legacyFlag(name);
}

/**
 * Replaces legacy flags with their successors, and appends a warning for each. If both are set, the
 * current flag wins. The caller must have checked the values.
 */
export function translateLegacyFlags(
  raw: ReadonlyMap<string, string>,
  warnings: string[],
): Map<FlagName, string> {
  const texts = new Map<FlagName, string>();
  for (const [name, value] of raw) if (isFlagName(name)) texts.set(name, value);
  for (const [name, value] of raw) {
    const legacy = legacyFlag(name);
    if (legacy === undefined) continue;
    if (legacy.successor === undefined) {
      warnings.push(
        `--${name} has been removed and is ignored. ${legacy.migrationHint?.(value) ?? ""}`.trim(),
      );
      continue;
    }
    const [successor, translated] = legacy.successor(value);
    const current = texts.get(successor);
    const isGate = successor === "feature-gates";
    // The last value for a gate wins, so the translated value goes first.
    texts.set(
      successor,
      isGate ? [translated, current].filter(Boolean).join(",") : (current ?? translated),
    );
    warnings.push(
      `--${name} is deprecated: use --${isGate ? `${successor}=${translated}` : successor}`,
    );
  }
  return texts;
}

function gate(name: FeatureGate): LegacyFlag {
  return { ...anyBoolean, successor: (value) => ["feature-gates", `${name}=${value}`] };
}

function renamed(name: FlagName): LegacyFlag {
  return { ...flags[name], successor: (value) => [name, value] };
}

function replacedBy(replacement: string): LegacyFlag {
  return {
    ...anyText,
    migrationHint: (value) => (/^(off)?$/.test(value) ? undefined : `Use ${replacement}.`),
  };
}
