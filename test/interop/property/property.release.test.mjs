// Repeats the sequences of property.test.mjs with more seeds.
import { firstSeed } from "../../support/length.ts";
import { testSequences } from "./random-sequences.mjs";

testSequences([firstSeed + 1, firstSeed + 2, firstSeed + 3]);
