// Prompts for passwords on the terminal without echoing them.

import { createInterface } from "node:readline/promises";
import { Writable } from "node:stream";
import { UsageError } from "../../base/operation-error.ts";
import type { CliIo } from "./cli-io.ts";

/** Prompts for the password of the user that the command authenticates as. */
export async function askPassword(io: CliIo): Promise<string> {
  if (!io.stdin.isTTY) {
    throw new UsageError("--user has no password", "use --user=name:password, or pass --password");
  }
  return askSecret(io, "Password: ");
}

/** Prompts for a new password and its confirmation. */
export async function askNewPassword(io: CliIo, user: string): Promise<string> {
  if (!io.stdin.isTTY) {
    throw new UsageError(
      "failed to ask password: standard input is not a terminal",
      "pass --interactive=false to read the password from standard input",
    );
  }
  const password = await askSecret(io, `Password of ${user}: `);
  if (password === "") throw new UsageError("empty password");
  const again = await askSecret(io, `Type password of ${user} again for confirmation: `);
  if (again !== password) throw new UsageError("given passwords are different");
  return password;
}

export async function askSecret(io: CliIo, prompt: string): Promise<string> {
  io.stderr.write(prompt);
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const terminal = createInterface({ input: process.stdin, output: silent, terminal: true });
  try {
    return await terminal.question("");
  } finally {
    terminal.close();
    io.stderr.write("\n");
  }
}
