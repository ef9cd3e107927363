// Validates the arguments of `portal revert`, before it contacts the store.

import { latin1 } from "../../base/bytes.ts";
import { UsageError } from "../../base/operation-error.ts";
import type { KeyScope } from "../../operations/revert/key-scope.ts";
import type { Goal } from "../../operations/revert/plan-revert.ts";
import { RevisionList } from "../../operations/revert/revision-list.ts";
import { parseKeyText } from "../text/parse-key-text.ts";

export interface RevertFlags {
  readonly prefix?: string;
  readonly onlyKey?: string;
  readonly to?: string;
  readonly deletedOnly?: boolean;
  readonly from?: readonly string[];
  readonly chain?: string;
  readonly otherCluster?: boolean;
  readonly oneByOne?: boolean;
  readonly tempDir?: string;
  readonly dryRun?: boolean;
  readonly showSecrets?: boolean;
  readonly yes?: boolean;
}

export interface RevertRequest extends RevertFlags {
  readonly scope: KeyScope;
  readonly goal: Goal;
}

/** `Date.parse` alone would take "-5" or "4711x 1" for a date. */
const isoDate = /^\d{4}-\d\d-\d\d/;

/** Throws a UsageError. Without `from`, the result's `to` is a revision. */
export function parseRequest(args: readonly string[], flags: RevertFlags): RevertRequest {
  const { prefix, onlyKey: key, to, from } = flags;
  if (prefix !== undefined && key !== undefined)
    throw new UsageError("--prefix and --only-key cannot be set at the same time, choose one");
  if (key === "") throw new UsageError("the key is empty", "pass --prefix '' for all keys");
  if (!from && (flags.chain !== undefined || flags.otherCluster))
    throw new UsageError(`${flags.otherCluster ? "--other-cluster" : "--chain"} needs --from`);
  const isPrefix = key === undefined;
  const scope = {
    key: latin1(parseKeyText(isPrefix ? "prefix" : "key", key ?? prefix ?? "")),
    isPrefix,
  };
  if (args.length > 0) {
    const revisions = RevisionList.parse(args);
    if (to !== undefined)
      throw new UsageError(
        "a revision to undo and --to cannot be set at the same time, choose one",
      );
    if (flags.deletedOnly || flags.otherCluster) {
      throw new UsageError(
        `${flags.deletedOnly ? "--deleted-only" : "--other-cluster"} cannot undo a revision`,
        `pass --to ${revisions.first - 1} instead, with --prefix or --only-key`,
      );
    }
    return { ...flags, scope, goal: { kind: "undo", revisions } };
  }
  if (to === undefined && !from) {
    const hint = "`portal history` and `portal audit` show the revision of each change";
    throw new UsageError("revert needs a revision to undo, or --to", hint);
  }
  if (prefix === undefined && key === undefined)
    throw new UsageError(
      "name the keys to revert with --prefix or --only-key",
      "--prefix '' selects all keys",
    );
  if (to !== undefined) checkTarget(to, from !== undefined);
  return { ...flags, scope, goal: { kind: flags.deletedOnly ? "undelete" : "return" } };
}

function checkTarget(to: string, hasBackups: boolean): void {
  if (/^\d+$/.test(to) && Number.isSafeInteger(Number(to)) && Number(to) > 0) return;
  if (!isoDate.test(to) || Number.isNaN(Date.parse(to))) {
    const hint = "revisions start at 1, and a time is written like 2026-11-21T10:30:00Z";
    throw new UsageError(`--to: "${to}" is neither a revision nor a time`, hint);
  }
  if (hasBackups) return;
  throw new UsageError(
    "a time in --to needs --from, because only backups record times",
    "pass a revision; `portal audit` shows the time and revision of each change",
  );
}
