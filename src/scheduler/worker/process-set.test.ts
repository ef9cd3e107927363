import { EventEmitter } from "node:events";
import { expect, test } from "vitest";
import { SteppedClock } from "../../io/testing/stepped-clock.ts";
import { processRulesOf } from "../agent/instance/primary.ts";
import { workerSpecSchema } from "../shared/model/worker-spec.ts";
import type { Program } from "../shared/protocols/worker-messages.ts";
import { type Child, ProcessSet } from "./process-set.ts";

function programOf(generation: number, processes = 2): Program {
  const run = { command: ["node", "a.js"], cluster: { processes } };
  const checks = { startTimeoutMs: 3_000 };
  const rules = processRulesOf(workerSpecSchema.parse({ name: "demo", run, checks }));
  return { generation, rules, command: run.command, environment: {} };
}

/** Processes are named "generation/index". Those in `hanging` never listen. */
async function open(...hanging: string[]) {
  const clock = new SteppedClock();
  const events: string[] = [];
  const fork = ({ generation }: Program, index: number): Child => {
    const name = `${generation}/${index}`;
    const process = new EventEmitter();
    const kill = (signal: string) => {
      events.push(`stop ${name}`);
      clock.setTimer(10, () => process.emit("exit", null, signal));
    };
    events.push(`start ${name}`);
    return {
      process: Object.assign(process, { pid: 2, kill }) as unknown as Child["process"],
      onListening: (callback) => void (hanging.includes(name) || clock.setTimer(100, callback)),
      withdraw: () => void events.push(`withdraw ${name}`),
    };
  };
  const exit = () => void events.push("exit");
  const set = new ProcessSet(programOf(1), {
    clock,
    random: () => 0,
    fork,
    onReady() {},
    report() {},
    exit,
  });
  await clock.advance(200);
  const during = async <Result>(work: Promise<Result>) => {
    await clock.advance(8_000);
    return [await work, events.splice(0).join(", ")];
  };
  events.length = 0;
  return { set, clock, during };
}

test("a reload starts each replacement before it stops the old process, and can change the count", async () => {
  const { set, during } = await open();
  expect(await during(set.reload(programOf(2, 1)))).toEqual([
    undefined,
    "start 2/0, withdraw 1/0, stop 1/0, withdraw 1/1, stop 1/1",
  ]);
});

test("a replacement that never listens ends the reload, and going back replaces only the new processes", async () => {
  const { set, during } = await open("2/1");
  expect(await during(set.reload(programOf(2)))).toEqual([
    "the new process 1 did not listen on a port within 3 s",
    "start 2/0, withdraw 1/0, stop 1/0, start 2/1, stop 2/1",
  ]);
  expect(await during(set.reload(programOf(1)))).toEqual([
    undefined,
    "start 1/0, withdraw 2/0, stop 2/0",
  ]);
});

test("a stop during a reload signals each process once", async () => {
  const { set, clock, during } = await open("2/0");
  const reload = set.reload(programOf(2));
  await clock.advance(500);
  set.signal("SIGTERM");
  expect((await during(reload))[1]).toBe("start 2/0, stop 1/0, stop 1/1, stop 2/0, exit");
});
