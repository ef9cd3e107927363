// Runs the clients and servers of the gRPC and HTTP/2 suites.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { run } from "../../../tools/support.mjs";
import { retry } from "../../support/until.mjs";

/** The limit is below Vitest's timeout, so that the failure of a hung program shows its output. */
const limitMs = 5 * 60_000;

/** Resolves to a program's stdout and stderr. Throws with that output unless it exits with 0. */
export async function outputOf(program, ...args) {
  const signal = AbortSignal.timeout(limitMs);
  const { status, output } = await run(program, args, { capture: true, signal });
  assert.equal(status, 0, `${program} exited with status ${status}:\n${output}`);
  return output;
}

/** Resolves once `port` accepts connections. Otherwise kills `server`, a result of `spawnServer`. */
export async function waitUntilListening(server, port) {
  try {
    await retry(async () => {
      const socket = connect(port, "127.0.0.1");
      await once(socket, "connect").finally(() => socket.destroy());
    });
  } catch (cause) {
    await server.kill();
    throw new Error(`The server did not listen on port ${port}:\n${server.output}`, { cause });
  }
}
