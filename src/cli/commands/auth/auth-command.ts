// Defines `portal auth enable`, `disable` and `status`.

import type { Command } from "commander";
import type { Auth } from "../../../client/auth.ts";
import type { CallOptions } from "../../../client/call-options.ts";
import { hasReason } from "../../../client/errors.ts";
import type { ResponseHeader } from "../../../client/kv/results.ts";
import { badArguments } from "../../exit-code.ts";
import { type Cli, type CommandRun, clientCommand, commandGroup } from "../command-run.ts";
import { changeAuth, withdraw, type YesFlags, yesOption } from "./auth-change.ts";

export function authCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "auth",
    summary: "Turn authentication on and off",
    examples: ["portal user add root", "portal auth enable", "portal auth status --user root"],
  });
  clientCommand(
    cli,
    group,
    {
      usage: "enable",
      summary: "Let in only who is known",
      details:
        'Needs a user "root" with a password; gives it the role "root" if it has not. From then on every command needs --user.',
      examples: ["portal user add root", "portal auth enable"],
    },
    enable,
  ).option(...yesOption);
  clientCommand(
    cli,
    group,
    {
      usage: "disable",
      summary: "Let everybody in again",
      details: "Users and roles stay, for when it is enabled again.",
      examples: ["portal auth disable --user root"],
    },
    disable,
  );
  clientCommand(
    cli,
    group,
    {
      usage: "status",
      summary: "Say whether authentication is on",
      examples: ["portal auth status", "portal auth status -w json"],
    },
    status,
  );
  return group;
}

async function enable(run: CommandRun, words: string[], flags: YesFlags): Promise<void> {
  noWords("enable", words);
  await withdraw(
    run,
    { kind: "anybody", yes: flags.yes },
    (auth) => enableWithRoot(auth, run.callOptions),
    "Authentication Enabled",
  );
}

async function enableWithRoot(auth: Auth, options: CallOptions): Promise<ResponseHeader> {
  try {
    return await auth.enable(options);
  } catch (error) {
    if (!hasReason(error, "rootRoleNotFound")) throw error;
  }
  try {
    await auth.roleAdd("root", options);
  } catch (error) {
    if (!hasReason(error, "roleExists")) throw error;
  }
  await auth.userGrantRole("root", "root", options);
  return auth.enable(options);
}

async function disable(run: CommandRun, words: string[]): Promise<void> {
  noWords("disable", words);
  await changeAuth(run, (auth) => auth.disable(run.callOptions), "Authentication Disabled");
}

async function status(run: CommandRun, words: string[]): Promise<void> {
  noWords("status", words);
  const printer = await run.printer();
  const result = await run.withClient(({ auth }) => auth.status(run.callOptions));
  await run.cli.print(printer.authStatus(result));
}

function noWords(name: string, words: readonly string[]): void {
  if (words.length === 0) return;
  throw badArguments(`auth ${name} command does not accept any arguments`);
}
