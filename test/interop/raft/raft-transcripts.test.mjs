// Runs the data-driven test transcripts of etcd's raft library against Portal's Raft core. They
// come from the version of the library that ../go/etcd pins.
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { goModuleFolder } from "../go.mjs";
import { ConfChangeHarness } from "./conf-change-harness.ts";
import { InteractionHarness } from "./interaction-harness.ts";
import { QuorumHarness } from "./quorum-harness.ts";
import { replay } from "./replay.ts";
import transcripts from "./transcript-list.json" with { type: "json" };

let library;

beforeAll(() => {
  library = goModuleFolder("go.etcd.io/raft/v3", "etcd");
});

describe.each([
  ["quorum/testdata", QuorumHarness],
  ["confchange/testdata", ConfChangeHarness],
  ["testdata", InteractionHarness],
])("%s", (folder, Harness) => {
  test("transcript-list.json names every transcript", () => {
    const found = readdirSync(join(library, folder)).filter((name) => name.endsWith(".txt"));
    expect(transcripts[folder]).toEqual(found.sort());
  });

  test.each(transcripts[folder])("%s", (name) => {
    replay(join(library, folder, name), new Harness());
  });
});
