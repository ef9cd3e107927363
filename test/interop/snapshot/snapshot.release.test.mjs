// Repeats snapshot.test.mjs for every combination of source, tool and target.
import { describe } from "vitest";
import { serverKinds } from "../fixtures.mjs";
import { testInvalidRestores, testSnapshotOf } from "./snapshot-exchange.mjs";

describe.each(serverKinds)("a snapshot of %s", (from) => testSnapshotOf(from));
describe("an invalid restore", () => testInvalidRestores(serverKinds));
