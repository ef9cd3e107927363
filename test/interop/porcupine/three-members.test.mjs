// Checks the history of three members for linearizability, under one fault of each kind.
import { declareHistoryTests } from "./histories.mjs";

declareHistoryTests(3, {
  faults: [
    "killLeader",
    "killAll",
    "pauseLeader",
    "slowDiskOfLeader",
    "partitionLeader",
    "moveLeader",
    "replaceMember",
  ],
  pauseMs: 30,
});
