import { expect, test } from "vitest";
import type { ControlGroup } from "../../../io/process/control-groups.ts";
import { ProcessTree } from "./process-tree.ts";
import type { RunRecord } from "./run-record.ts";
import { TableMachine } from "./testing/table-machine.ts";

const main = process.pid + 1;
const [child, grandchild, daemon, stranger] = [main + 1, main + 2, main + 3, main + 4];

function open(more: Partial<RunRecord> = {}) {
  const machine = new TableMachine();
  const record: RunRecord = {
    worker: "web",
    slot: "0",
    generation: 1,
    fencingToken: 1,
    whenCutOff: "stop",
    pid: main,
    startTime: `start of ${main}`,
    bootId: "boot",
    mark: "ours",
    startedAt: 0,
    restarts: 0,
    restartsAsked: 0,
    ...more,
  };
  const group: Partial<ControlGroup> = { pids: async () => [daemon], kill: () => undefined };
  const controlGroups = { open: () => group as ControlGroup };
  const tree = new ProcessTree({ record, folder: "/i" }, { processes: machine, controlGroups });
  const signalledAt = async (nowMs: number) => {
    await tree.end(nowMs, 10_000);
    return machine.signalled.splice(0);
  };
  return { machine, tree, signalledAt };
}

function family(more: Partial<RunRecord> = {}) {
  const opened = open(more);
  opened.machine.add(main);
  opened.machine.add(child, { parent: main, session: main });
  opened.machine.add(grandchild, { parent: child, session: main });
  opened.machine.add(daemon, { parent: main });
  opened.machine.add(stranger, { marks: ["theirs", "/i"] });
  return opened;
}

test("signals each process once after its parent exits, and those outside the group last", async () => {
  const { machine, signalledAt } = family();
  for (const next of [main, child, grandchild, daemon]) {
    expect([await signalledAt(0), await signalledAt(0)]).toEqual([[next], []]);
    machine.rows.delete(next);
  }
  expect(await signalledAt(10_000)).toEqual([]);
});

test("sends every process the stop signal before killing it", async () => {
  const { machine, signalledAt } = family();
  expect([await signalledAt(0), await signalledAt(8_999)]).toEqual([[main], []]);
  expect(await signalledAt(9_000)).toEqual([child, grandchild, daemon]);
  await signalledAt(10_000);
  expect([...machine.rows.keys()]).toEqual([stranger]);
});

test("wholeGroup signals the whole group, but not processes started during cleanup", async () => {
  const { machine, signalledAt } = family({
    stop: { signal: "SIGTERM", timeoutMs: 0, wholeGroup: true },
  });
  expect(await signalledAt(0)).toEqual([main, child, grandchild]);
  machine.add(main + 9, { parent: main, session: main });
  expect(await signalledAt(1)).toEqual([]);
});

test.each<[string, Partial<RunRecord>, Parameters<TableMachine["add"]>]>([
  ["a process that reuses the leader's pid", {}, [main, { startTime: "later" }]],
  ["a daemon whose session has that number", {}, [stranger, { session: main }]],
  ["any process after a reboot", { bootId: "earlier" }, [main, { marks: ["ours"] }]],
  ["a control group that is not the run's", { cgroup: "/groups/system.slice" }, [daemon]],
  ["the agent itself", {}, [process.pid, { marks: ["ours"] }]],
])("no signal goes to %s", async (_, record, row) => {
  const { machine, signalledAt } = open(record);
  machine.add(...row);
  machine.add(child, { parent: row[0] });
  for (const nowMs of [0, 9_500, 10_000, 10_001]) expect(await signalledAt(nowMs)).toEqual([]);
});

test("excludes a process that reuses the pid of a former member", async () => {
  const { machine, tree, signalledAt } = family();
  await tree.find();
  machine.add(daemon, { startTime: "later" });
  expect(await signalledAt(10_000)).toEqual([main, child, grandchild]);
});

test("finds a process through the control group alone", async () => {
  const { machine, signalledAt } = open({ cgroup: `/groups/portal-web-0-${main}` });
  machine.add(daemon);
  expect(await signalledAt(0)).toEqual([daemon]);
});

test("stops waiting for a daemon that the agent cannot signal", async () => {
  const { machine, tree } = open();
  machine.add(daemon, { marks: ["ours"] });
  machine.signal = () => false;
  expect([await tree.end(0, 0), await tree.end(1, 0)]).toEqual([1, 0]);
});
