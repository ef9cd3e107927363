// Defines `portal auth enable`, `disable` and `status`.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Auth } from "../../../client/auth.ts";
import type { CallOptions } from "../../../client/call-options.ts";
import { hasReason } from "../../../client/errors.ts";
import type { ResponseHeader } from "../../../client/kv/results.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
} from "../../context/command-run.ts";
import { authStatusView } from "../../output/auth-views.ts";
import { changeAuth, revokeAccess, type YesFlags, yesOption } from "./auth-change.ts";

export function authCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "auth",
    summary: "Enable or disable authentication",
    examples: ["portal user add root", "portal auth enable", "portal auth status --user root"],
  });
  clientCommand(cli, group, {
    usage: "enable",
    summary: "Require clients to authenticate",
    details:
      'Requires a user named "root" with a password, and grants it the "root" role if necessary. Afterwards, every command needs --user.',
    examples: ["portal user add root", "portal auth enable"],
    action: enable,
  }).option(...yesOption);
  clientCommand(cli, group, {
    usage: "disable",
    summary: "Allow access without authentication",
    details: "Users and roles are kept, and apply again when authentication is re-enabled.",
    examples: ["portal auth disable --user root"],
    action: disable,
  });
  clientCommand(cli, group, {
    usage: "status",
    summary: "Show whether authentication is enabled",
    examples: ["portal auth status", "portal auth status -w json"],
    action: status,
  });
  return group;
}

async function enable(run: CommandRun, args: string[], flags: YesFlags): Promise<void> {
  requireNoArguments("enable", args);
  await revokeAccess(
    run,
    { kind: "anonymous", yes: flags.yes },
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

async function disable(run: CommandRun, args: string[]): Promise<void> {
  requireNoArguments("disable", args);
  await changeAuth(run, (auth) => auth.disable(run.callOptions), "Authentication Disabled");
}

async function status(run: CommandRun, args: string[]): Promise<void> {
  requireNoArguments("status", args);
  const result = await run.withClient(({ auth }) => auth.status(run.callOptions));
  await run.print(authStatusView(result));
}

function requireNoArguments(name: string, args: readonly string[]): void {
  if (args.length === 0) return;
  throw new UsageError(`auth ${name} command does not accept any arguments`);
}
