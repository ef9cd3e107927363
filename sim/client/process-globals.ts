// Redirects the process's time, randomness and outgoing connections to a simulation. The client and
// the adapters then run exactly as an application constructs them, without injected dependencies.

import type { Random } from "../../src/base/random.ts";
import { type Network, systemNetwork } from "../../src/io/net/network.ts";
import { nodeCrypto } from "../../src/io/node-modules.ts";
import { ProcessKeepAlive } from "../../src/io/runtime/process-keep-alive.ts";
import { type Clock, systemClock } from "../../src/io/time/clock.ts";
import { PasswordWorkers } from "../../src/store/api/auth/password-workers.ts";
import { SimpleTokenProvider } from "../../src/store/api/auth/simple-token-provider.ts";

/**
 * Returns a function that restores the originals. Close all clients before calling it. `holds` counts
 * the calls that would keep a real process alive.
 */
export function replaceGlobals(
  clock: Clock,
  random: Random,
  connect: Network["connect"],
  holds: { count: number },
): () => void {
  const restorers = [
    replace(systemClock, "setTimer", (delayMs, callback) =>
      clock.setTimer(Math.max(1, delayMs), callback),
    ),
    replace(systemNetwork, "connect", connect),
    replace(ProcessKeepAlive.prototype, "acquire", () => holds.count++),
    replace(ProcessKeepAlive.prototype, "release", () => holds.count--),
    replace(performance, "now", () => clock.now()),
    replace(Date, "now", () => Math.floor(clock.wallNow())),
    replace(Math, "random", () => random.float()),
    replace(nodeCrypto(), "randomFillSync", (array) => {
      const { buffer, byteOffset, byteLength } = array as Uint8Array;
      const bytes = new Uint8Array(buffer, byteOffset, byteLength);
      for (const at of bytes.keys()) bytes[at] = random.uint32();
      return array;
    }),
    replace(AbortSignal, "timeout", (delayMs) => {
      const timeout = new AbortController();
      clock.setTimer(delayMs, () => timeout.abort(new DOMException("timed out", "TimeoutError")));
      return timeout.signal;
    }),
    // bcrypt runs on threads, and tokens come from the system's random source.
    replace(PasswordWorkers.prototype, "hash", async (password) => password),
    replace(PasswordWorkers.prototype, "isMatch", async (password, hash) => password === hash),
    replace(SimpleTokenProvider.prototype, "newSeed", () => random.uint32().toString(36)),
    // Typed views warn when a program drops hidden fields, which the programs do on purpose.
    replace(process, "emitWarning", () => {}),
  ];
  return () => {
    for (const restore of restorers) restore();
  };
}

function replace<Owner, Name extends keyof Owner>(
  owner: Owner,
  name: Name,
  value: Owner[Name],
): () => void {
  const original = owner[name];
  owner[name] = value;
  return () => {
    owner[name] = original;
  };
}
