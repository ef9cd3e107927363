// Repeats three-members.test.mjs with every fault and more load, and also on a larger cluster.
import { describe } from "vitest";
import { declareHistoryTests } from "./histories.mjs";

describe.each([3, 5])("a cluster of %i", (size) => declareHistoryTests(size));
