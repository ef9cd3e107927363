// Checks the history of three members for linearizability.
import { declareHistoryTests } from "./histories.mjs";

declareHistoryTests(3, { pauseMs: 30 });
