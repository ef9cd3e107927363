// Runs Portal's CLI and etcdctl in the same way, so that their outputs can be compared.
import { runCommandLine } from "../../../src/cli/cli.ts";
import { testIo } from "../../../src/cli/testing/test-io.ts";
import { portalScript } from "../../support/servers.mjs";
import { binary } from "../binaries.mjs";
import { runProgram, startProgram } from "../fixtures.mjs";

export const plainEnv = { PATH: process.env.PATH, HOME: process.env.HOME };

export const portal = tool(() => portalScript);
export const etcdctl = tool(() => binary("etcdctl"));

/** Like `portal.run`, but saves the start of a process. The command must not start programs itself. */
export async function runInProcess(endpoint, args, input) {
  const { io, err } = testIo({ stdin: input, env: plainEnv });
  let stdout = "";
  io.stdout.write = (chunk) => {
    stdout += Buffer.from(chunk).toString("latin1");
    return true;
  };
  const status = await runCommandLine(withEndpoint(args, endpoint), io);
  return { status, stdout, stderr: err() };
}

/** The output is read as latin1, which preserves the bytes of a value that is not UTF-8. */
function tool(path) {
  const options = { env: plainEnv, encoding: "latin1" };
  return {
    run: (endpoint, args, input) =>
      runProgram(path(), withEndpoint(args, endpoint), { ...options, input }),
    start: (endpoint, args) => startProgram(path(), withEndpoint(args, endpoint), options),
  };
}

/** Adds the endpoint after the other flags, but before a "--". */
function withEndpoint(args, endpoint) {
  const at = args.includes("--") ? args.indexOf("--") : args.length;
  return args.toSpliced(at, 0, `--endpoints=${endpoint}`);
}
