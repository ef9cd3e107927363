// Restores the snapshots of etcd on Portal, and those of Portal on etcd.
import { describe } from "vitest";
import { serverKinds } from "../fixtures.mjs";
import { testInvalidRestores, testSnapshotOf } from "./snapshot-exchange.mjs";

describe.each(serverKinds)("a snapshot of %s", (from) => testSnapshotOf(from, { isBrief: true }));
describe("an invalid restore", () => testInvalidRestores(["portal"]));
