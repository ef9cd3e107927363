// The states of a repairing member. repair-loop.ts describes them and their transitions.

import type { LogContents } from "../wal/create-log.ts";
import type { WalCorruptError } from "../wal/errors.ts";
import type { OpenedMember } from "./open-member.ts";
import type { DatabaseDamage, LogDamage } from "./repair/damage-of.ts";
import type { Remedy } from "./repair/database/online-repair.ts";
import type { MemberOptions } from "./replica/member-options.ts";

export type State =
  | Opening
  | Serving
  | Retiring
  | Rewriting
  | Replacing
  | { readonly name: "closed" };

/** Options for the next replica's log. They apply only until a replica has opened. */
export type LogOptions = Pick<
  MemberOptions,
  "rejoin" | "acceptsLogLoss" | "forceNewCluster" | "logDamage"
>;

export const soundLog: LogOptions = {
  rejoin: false,
  acceptsLogLoss: false,
  forceNewCluster: false,
  logDamage: undefined,
};

export interface Opening {
  readonly name: "opening";
  readonly log: LogOptions;
}

export interface Serving {
  readonly name: "serving";
  readonly opened: OpenedMember;
}

export interface Retiring {
  readonly name: "retiring";
  readonly opened: OpenedMember;
  readonly cause: DatabaseDamage | LogDamage;
  /** Applies to a damaged database. */
  readonly remedy: Remedy;
}

export interface Rewriting {
  readonly name: "rewriting";
  readonly cause: WalCorruptError;
  readonly contents: LogContents;
}

export interface Replacing {
  readonly name: "replacing";
  readonly log: LogOptions;
  readonly damage: DatabaseDamage;
  readonly remedy: Remedy;
}
