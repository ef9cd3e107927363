// Repeats the random calls of auth.test.mjs with more calls and seeds.
import { firstSeed } from "../../support/length.ts";
import { testRandomCalls } from "./random-calls.mjs";

testRandomCalls([firstSeed, firstSeed + 1, firstSeed + 2]);
