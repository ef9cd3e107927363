// Defines the options of a delete, which also apply inside a transaction.

import { Kind } from "../../base/options/option-rules.ts";
import type { CallOptions } from "../call-options.ts";
import { callKinds, clientOptionRules } from "../call-options.ts";
import { rangeAdvice } from "./key-range.ts";

export interface DeleteOptions extends CallOptions {
  /** Returns the deleted key-value pairs in the result. */
  readonly prevKv?: boolean;
}

export const deleteRules = clientOptionRules<DeleteOptions>(
  "delete",
  { ...callKinds, prevKv: Kind.boolean },
  rangeAdvice,
);
