// Type declarations for recorded-load.mjs.

import type { Call, ObservedEvent } from "../../sim/checkers/history.ts";
import type { RegisterInput, RegisterOutput } from "../../sim/checkers/register-model.ts";
import type { Member } from "./cluster.mjs";
import type { Seeded } from "./seeded.mjs";

export interface LoadOptions {
  /** Returns the members that clients may call. It is evaluated before each call. */
  readonly members: () => readonly Member[];
  readonly random: Seeded;
  readonly keys?: number;
  readonly clients?: number;
  /** Average pause between two calls of one client. */
  readonly pauseMs?: number;
  /** If set, a tenth of the values have a random size up to this one. */
  readonly maxValueBytes?: number;
}

export class RecordedLoad {
  constructor(options: LoadOptions);
  readonly calls: readonly Call[];
  readonly acknowledgedWrites: number;
  start(options: { readonly clients: number; readonly pauseMs: number }): void;
  stop(): Promise<readonly Call[]>;
}

export interface RegisterCall {
  readonly client: string;
  readonly key: string;
  readonly input: RegisterInput;
  readonly output: RegisterOutput | undefined;
  readonly invokedAt: number;
  readonly returnedAt: number;
}

export function registerCalls(calls: readonly Call[]): RegisterCall[];
export function readChanges(
  member: Member,
  startRevision?: number,
): Promise<{ changes: Map<number, ObservedEvent[]>; lastRevision: number }>;
