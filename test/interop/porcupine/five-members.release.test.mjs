// Repeats the faults of three-members.test.mjs on a larger cluster.
import { declareHistoryTests } from "./histories.mjs";

declareHistoryTests(5, { pauseMs: 6 });
