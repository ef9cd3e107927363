import { expect, test } from "vitest";
import { specOf } from "../../planner/testing/plan-world.ts";
import { processSpecs } from "../../shared/model/processes.ts";
import type { OrderRecord } from "../../shared/model/records.ts";
import type { Instance } from "../instance/types.ts";
import type { ReleaseHandle, ReleaseRequest } from "../releases/releases.ts";
import { SlotRelease } from "./slot-release.ts";

test("a failed installation is not reported with the output of the old release", async () => {
  const order = { generation: 2, spec: { artifact: { sha256: "0".repeat(64) } } } as OrderRecord;
  const handle: Partial<ReleaseHandle> = {
    install: () => Promise.reject(new Error("it is damaged")),
  };
  let release: SlotRelease | undefined;
  await new Promise<void>((onSettled) => {
    release = new SlotRelease(order, { open: () => handle as ReleaseHandle }, onSettled);
    release.require(order);
  });
  const state = { lastLines: ["old"], ...release?.report(order, {} as Instance, true) };
  expect(state.refusal).toEqual({ generation: 2, message: "it is damaged" });
  expect(state.lastLines).toBeUndefined();
});

test.each([
  [true, { message: "installing release 000000000000", isInstalling: true }],
  [false, { message: "building release 000000000000" }],
])("reports a build only if it runs (cached: %s)", async (isCached, expected) => {
  const spec = { artifact: { sha256: "0".repeat(64) }, buildCommand: "make" };
  const order = { generation: 1, spec } as OrderRecord;
  const pending = () => new Promise<void>(() => {});
  const handle: Partial<ReleaseHandle> = {
    install: async (build) => (isCached ? pending() : build?.("", new AbortController().signal)),
  };
  const release = new SlotRelease(order, { open: () => handle as ReleaseHandle }, () => {});
  release.require(order, pending);
  expect(release.report(order, {} as Instance, true)).toEqual({ ...expected, isBuilding: true });
});

test("the processes of an app ask for the release of their main worker", () => {
  const main = specOf({
    name: "shop",
    artifact: { sha256: "0".repeat(64) },
    buildCommand: "make",
    processes: { mailer: { run: { shell: "mail" } } },
  });
  const requested: unknown[] = [];
  const open = ({ worker, artifact, build, user }: ReleaseRequest) => {
    requested.push({ worker, artifact, build, user });
    return {} as ReleaseHandle;
  };
  for (const spec of [main, ...processSpecs(main)]) {
    new SlotRelease({ worker: spec.name, spec } as OrderRecord, { open }, () => {});
  }
  expect(requested[1]).toEqual(requested[0]);
});
