// The components of a running replica that the code in this folder works with.

import type { ReplicaDependencies } from "./replica-options.ts";

export type RepairParts = Pick<
  ReplicaDependencies,
  "raw" | "storage" | "log" | "stateMachine" | "scrubber" | "containment"
>;
