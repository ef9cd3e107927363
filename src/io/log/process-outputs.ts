// Puts the standard streams of a long-running command behind queues, and writes the last lines when
// the process exits.
//
// Node writes to files and terminals synchronously, and buffers without a limit for a pipe that is
// full. This file replaces `write` on both streams, so that Node's warnings and the output of
// libraries also take the queues and stay in order with the log.

import { fstatSync, writeSync } from "node:fs";
import { inspect } from "node:util";
import { nodeWorkerThreads } from "../node-modules.ts";
import { platform } from "../platform/platform.ts";
import { exitAbruptly } from "../runtime/exit-abruptly.ts";
import { systemClock } from "../time/clock.ts";
import { FileSink } from "./file-sink.ts";
import type { LogOutput, LogSink } from "./log-output.ts";
import { LogOutputs } from "./log-outputs.ts";

type StandardStream = NodeJS.WriteStream & { readonly fd: number };

/** Call this once. The caller should await `flush` before it exits. */
export function captureProcessOutputs(): LogOutputs {
  const { stdout, stderr } = process;
  const outputs = new LogOutputs(systemClock, stderr);
  const errors = outputs.add("stderr", sinkOf(stderr));
  // Two queues for one destination would reorder its lines.
  capture(stdout, isSameFile(1, 2) ? errors : outputs.add("stdout", sinkOf(stdout)));
  capture(stderr, errors);
  let crash: string | undefined;
  process.on("uncaughtExceptionMonitor", (error) => {
    crash = inspect(error);
  });
  process.on("exit", (exitCode) => {
    const onPool = outputs.all.filter(({ sink }) => sink.usesThreadPool);
    const busy = onPool.filter((output) => crash !== undefined || output.isBusy);
    for (const output of busy) output.hold();
    // Node prints the exception only on standard error, and not at all after an abrupt exit.
    if (crash) outputs.log.fatal("exiting after an uncaught exception", { error: crash });
    const responsive = busy.filter((output) => output.state.stalledMs === 0);
    if (responsive.filter(writeRest).length < busy.length) exitAbruptly(exitCode);
  });
  return outputs;
}

function capture(stream: StandardStream, output: LogOutput): void {
  // An unhandled stream error, such as that of a closed pipe, would crash the process.
  stream.on("error", () => {});
  stream.write = (chunk: string | Uint8Array, ...rest: unknown[]) => {
    output.write(chunk);
    const callback = rest.at(-1);
    if (typeof callback === "function") process.nextTick(callback);
    return true;
  };
}

/**
 * Node's own stream is best for a pipe or a socket, because it writes at once unless the reader is
 * behind. A console on Windows needs it for the encoding.
 */
function sinkOf(stream: StandardStream): LogSink {
  const isFile = !("connecting" in stream);
  const blocks = isFile || Boolean(stream.isTTY) !== platform.hasBlockingPipes;
  if (blocks) return new FileSink(stream.fd);
  const write = stream.write.bind(stream);
  return {
    descriptor: stream.fd,
    usesThreadPool: false,
    write(bytes) {
      const written = new Promise<void>((resolve, reject) =>
        write(bytes, (error) => (error ? reject(error) : resolve())),
      );
      return stream.writableLength > 0 || !stream.writable ? written : void written.catch(() => {});
    },
  };
}

function isSameFile(...descriptors: [number, number]): boolean {
  try {
    const [a, b] = descriptors.map((descriptor) => fstatSync(descriptor, { bigint: true }));
    return a?.ino !== 0n && a?.ino === b?.ino && a?.dev === b?.dev;
  } catch {
    return false;
  }
}

const maxThreadStartMs = 1000;
const maxLastWriteMs = 2000;
/** The delay lets the write that is in flight on the thread pool finish first. */
const lastWriteCode = `
  const { descriptor, bytes, step } = require("node:worker_threads").workerData;
  Atomics.wait(step, 0, 0, 20);
  if (Atomics.compareExchange(step, 0, 0, 1) === 0) {
    Atomics.notify(step, 0);
    try { require("node:fs").writeSync(descriptor, bytes); } catch {}
    Atomics.store(step, 0, 2);
    Atomics.notify(step, 0);
  }`;

/**
 * Writes the queued lines without the event loop, and returns false if the output hangs. It uses
 * another thread, because a synchronous write cannot time out.
 */
export function writeRest(output: LogOutput): boolean {
  const { descriptor } = output.sink;
  if (descriptor === undefined) return true;
  const bytes = Buffer.concat(output.take());
  const step = new Int32Array(new SharedArrayBuffer(4));
  try {
    const options = { eval: true, execArgv: [], env: {}, workerData: { descriptor, bytes, step } };
    new (nodeWorkerThreads().Worker)(lastWriteCode, options).on("error", () => {});
    Atomics.wait(step, 0, 0, maxThreadStartMs);
  } catch {
    // The process may have run out of threads or descriptors.
  }
  if (Atomics.compareExchange(step, 0, 0, 2) !== 0)
    return Atomics.wait(step, 0, 1, maxLastWriteMs) !== "timed-out";
  try {
    writeSync(descriptor, bytes);
  } catch {
    // There is nowhere left to report this.
  }
  return true;
}
