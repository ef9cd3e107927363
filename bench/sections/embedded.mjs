// Measures one caller that awaits each call, on an embedded member and on node:sqlite with the same
// durability (../support/embedded-caller.mjs).
//
// Each store has a process of its own, so that its CPU time includes its background threads. A pass
// makes one call on each of 5,000 keys, in turns of 500. The first pass of each kind of call creates the
// keys and is not measured. The three that follow are the samples.
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/support.mjs";
import { inTurn } from "../support/measure.mjs";

export const title = "One caller on an embedded store";
export const baseline = "SQLite";
export const isConcurrent = true;
export const maxRounds = 1;

const rows = ["Put", "Get", "Put with a TTL", "Update"];
const turnsPerPass = 10;

export function prepare() {
  if (Number.parseInt(process.versions.node, 10) < 22) return "node:sqlite needs Node.js 22.";
}

export async function run(context) {
  const { server, scaled, record } = context;
  const callsPerTurn = scaled(500);
  const keys = turnsPerPass * callsPerTurn;
  // SQLite always writes on the main thread, and earlier releases cannot.
  const modes = server.root === root ? ["default", "blocking"] : ["default"];
  const callers = await inTurn(() => Promise.all(modes.map((mode) => startCaller(context, mode))));
  for (const row of rows) {
    for (let pass = 0; pass <= 3; pass += 1) {
      const samples = callers.map(() => ({ callMicros: 0, cpuMicros: 0 }));
      for (let first = 0; first < keys; first += callsPerTurn) {
        await inTurn(async () => {
          for (const [at, call] of callers.entries()) {
            const used = await call({ row, pass, keys, first, count: callsPerTurn });
            samples[at].callMicros += used.micros / keys;
            samples[at].cpuMicros += used.cpuMicros / keys;
          }
        });
      }
      if (pass === 0) continue;
      record(row, samples[0]);
      const blocking = samples[server.root ? 1 : 0];
      if (blocking && row !== "Get") record(`${row}, writing on the main thread`, blocking);
    }
  }
}

/** Resolves to a function that runs one turn in a new process. */
async function startCaller({ server, folder, defer }, mode) {
  const args = [
    mkdtempSync(join(folder, "embedded-")),
    ...(server.root ? [server.root, mode] : []),
  ];
  const child = fork(join(root, "bench/support/embedded-caller.mjs"), args);
  const exited = once(child, "exit").then(() => []);
  defer(() => child.kill() && exited);
  const answer = async () => {
    const [message] = await Promise.race([once(child, "message"), exited]);
    if (!message) throw new Error(`the caller of ${server.name} has exited`);
    return message;
  };
  await answer();
  return (turn) => {
    child.send(turn);
    return answer();
  };
}
