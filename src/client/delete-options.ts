// The options of a delete, alone or in a transaction.

import { Kind } from "../base/options/option-rules.ts";
import type { CallOptions } from "./call-options.ts";
import { callKinds, clientOptionRules } from "./call-options.ts";
import { rangeAdvice } from "./key-range.ts";

export interface DeleteOptions extends CallOptions {
  /** Return what the deleted keys held. */
  readonly prevKv?: boolean;
}

export const deleteRules = clientOptionRules<DeleteOptions>(
  "delete",
  { ...callKinds, prevKv: Kind.boolean },
  rangeAdvice,
);
