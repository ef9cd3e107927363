// Starts one child of the primary process: a worker of Node's cluster module, or a plain child that
// only has an IPC channel.

import { spawn } from "node:child_process";
import cluster, { type Worker } from "node:cluster";
import { platform } from "../../io/platform/platform.ts";
import type { Program } from "../shared/protocols/worker-messages.ts";
import type { Child } from "./process-set.ts";

export function forkChild(
  { rules, command, environment, directory }: Program,
  index: number,
): Child {
  if (rules.numberAs === undefined) {
    const { file, args, options } = platform.toSpawn({ command, environment, directory });
    const child = spawn(file, args, {
      ...options,
      stdio: ["inherit", "inherit", "inherit", "ipc"],
    });
    return { process: child, onListening: () => undefined, withdraw: () => undefined };
  }
  const { variables, words } = splitEnvPrefix(command);
  const [node = "", exec = "", ...args] = words;
  // The cluster module has no option for the Node binary, and always uses `process.execPath`.
  process.execPath = node;
  // On Windows, each process accepts its own connections by default, so none could be withdrawn.
  if (process.env.NODE_CLUSTER_SCHED_POLICY === undefined)
    cluster.schedulingPolicy = cluster.SCHED_RR;
  cluster.setupPrimary({ exec, args, execArgv: [], cwd: directory });
  // The cluster module adds this process's variables. An undefined value removes one.
  const removed = Object.fromEntries(Object.keys(process.env).map((name) => [name, undefined]));
  const worker = cluster.fork({
    ...removed,
    ...environment,
    ...variables,
    // Apps that were imported from pm2 also tell their processes apart by this variable.
    ...("pm_id" in environment && { pm_id: String(index) }),
    [rules.numberAs]: String(index),
  });
  // The worker repeats the errors of its process, which the process set handles.
  worker.on("error", () => undefined);
  return {
    process: worker.process,
    onListening: (callback) => void worker.on("listening", callback),
    withdraw: () => withdraw(worker),
  };
}

/** Applies the prefix of a command such as `env log.level=2 node app.js`. */
function splitEnvPrefix(command: readonly string[]) {
  const end = command[0] === "env" ? command.findIndex((it, at) => at > 0 && !it.includes("=")) : 0;
  const pairs = command.slice(1, Math.max(end, 1)).map((pair) => pair.split(/=(.*)/s));
  return { variables: Object.fromEntries(pairs), words: command.slice(end) };
}

/**
 * Takes a worker out of the rotation. Only `disconnect` does that, but it also tells the worker to
 * close its servers and its IPC channel. An idle program would then exit before its stop signal
 * arrives, and skip its cleanup. That message is therefore suppressed.
 */
function withdraw(worker: Worker): void {
  const { send } = worker.process;
  worker.process.send = () => true;
  worker.disconnect();
  worker.process.send = send;
}
