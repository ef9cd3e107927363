// Runs a program from examples/ as a user would. The examples import the built package.
import { execFile } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";

export const examplesFolder = fileURLToPath(new URL("../../examples", import.meta.url));

/** Runs an example in `folder` and resolves to its stdout. Rejects if the example fails. */
export async function runExampleIn(
  folder: string,
  name: string,
  ...args: string[]
): Promise<string> {
  const file = join(examplesFolder, name);
  const { stdout } = await promisify(execFile)(process.execPath, [file, ...args], { cwd: folder });
  return stdout;
}
