// Compares Portal's Raft core with etcd's library on random commands.
import { firstSeed } from "../../support/length.ts";
import { testRandomCommands } from "./random-commands.mjs";

testRandomCommands("ci", firstSeed, 100);
