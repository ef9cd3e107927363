// Repeats the random files of bbolt.test.mjs with more seeds.
import { firstSeed } from "../../support/length.ts";
import { testRandomFiles } from "./random-files.mjs";

testRandomFiles(firstSeed + 3, 37);
