// The chart's steps on the node, in their order.
import { steps as firstInstall } from "./first-install.mjs";
import { steps as lifeCycle } from "./life-cycle.mjs";

export const steps = { ...lifeCycle, ...firstInstall };
