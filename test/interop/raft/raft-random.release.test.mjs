// Repeats raft-random.test.mjs with more seeds.
import { byLength, firstSeed } from "../../support/length.ts";
import { testRandomCommands } from "./random-commands.mjs";

testRandomCommands("release", firstSeed + 100, byLength({ short: 30, full: 300, long: 3_900 }));
