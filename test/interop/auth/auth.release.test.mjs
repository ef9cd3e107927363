// Repeats the random calls of auth.test.mjs with more seeds.
import { firstSeed } from "../../support/length.ts";
import { testRandomCalls } from "./random-calls.mjs";

testRandomCalls([firstSeed + 1, firstSeed + 2]);
