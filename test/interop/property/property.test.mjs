// Compares Portal with etcd on random command sequences.
import { firstSeed } from "../../support/length.ts";
import { testRangeBugsAndHashes, testSequences } from "./random-sequences.mjs";

testSequences([firstSeed]);
testRangeBugsAndHashes();
