// Defines `portal user` and its subcommands.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { NewUser } from "../../../client/auth.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
  singleArgument,
} from "../../context/command-run.ts";
import { nameListView, rolePermissionsView, userRolesView } from "../../output/auth-views.ts";
import { askNewPassword } from "../../terminal/ask-password.ts";
import { readLines } from "../../terminal/cli-io.ts";
import { changeAuth, oneName, revokeAccess, type YesFlags, yesOption } from "./auth-change.ts";

const userHelp = "name of a user, as in `portal user list`";

interface PasswordFlags extends YesFlags {
  readonly interactive: boolean;
}

interface AddFlags extends PasswordFlags {
  readonly newUserPassword?: string;
  /**
   * False with --no-password. It is a string if the global --password flag is set, which shares
   * this property.
   */
  readonly password?: string | boolean;
}

const noInteractiveHelp = "read the password from standard input (same as --interactive=false)";

export function userCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "user",
    summary: "Manage users and their roles",
    examples: ["portal user add ann", "portal user grant-role ann reports", "portal user list"],
  });
  clientCommand(cli, group, {
    usage: "add <name[:password]>",
    arguments: { "name[:password]": "name of the new user, optionally with the password" },
    summary: "Add a user",
    details:
      "Prompts for the password twice. A password passed on the command line is visible to other users of the machine.",
    examples: ["portal user add ann", "pwgen | portal user add ann --interactive=false"],
    action: addUser,
  })
    .option("--interactive", "prompt for the password on the terminal", true)
    .option("--no-interactive", noInteractiveHelp)
    .option("--new-user-password <password>", "the new user's password")
    .option("--no-password", "create a user that can authenticate only with a client certificate");
  clientCommand(cli, group, {
    usage: "delete <name>",
    arguments: { name: userHelp },
    summary: "Delete a user",
    examples: ["portal user delete ann"],
    action: deleteUser,
  }).option(...yesOption);
  clientCommand(cli, group, {
    usage: "get <name>",
    arguments: { name: userHelp },
    summary: "Show a user's roles",
    examples: ["portal user get ann", "portal user get ann --detail"],
    action: getUser,
  }).option("--detail", "also show the permissions of each role");
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the users",
    examples: ["portal user list"],
    aliases: ["ls"],
    action: listUsers,
  });
  clientCommand(cli, group, {
    usage: "passwd <name>",
    arguments: { name: userHelp },
    summary: "Change a user's password",
    examples: ["portal user passwd ann"],
    action: changePassword,
  })
    .option(...yesOption)
    .option("--interactive", "prompt for the password on the terminal", true)
    .option("--no-interactive", noInteractiveHelp);
  clientCommand(cli, group, {
    usage: "grant-role <user> <role>",
    arguments: { user: userHelp, role: "name of a role, as in `portal role list`" },
    summary: "Grant a role to a user",
    examples: ["portal user grant-role ann reports"],
    action: grantRole,
  });
  clientCommand(cli, group, {
    usage: "revoke-role <user> <role>",
    arguments: { user: userHelp, role: "one of the user's roles, as in `portal user get`" },
    summary: "Revoke a role from a user",
    examples: ["portal user revoke-role ann reports"],
    action: revokeRole,
  }).option(...yesOption);
  return group;
}

async function addUser(run: CommandRun, args: string[], flags: AddFlags): Promise<void> {
  const word = singleArgument(args, "user add command requires user name as its argument");
  const [name, user] = await newUser(run, word, flags);
  await changeAuth(
    run,
    (auth) => auth.userAdd(name, user, run.callOptions),
    `User ${name} created`,
  );
}

async function newUser(
  run: CommandRun,
  word: string,
  flags: AddFlags,
): Promise<[name: string, user: NewUser]> {
  if (flags.password === false) return [word, { noPassword: true }];
  if (flags.newUserPassword) return [word, { password: flags.newUserPassword }];
  const colon = word.indexOf(":");
  if (colon === 0) throw new UsageError("empty user name is not allowed");
  if (colon > 0) return [word.slice(0, colon), { password: word.slice(colon + 1) }];
  return [word, { password: await newPassword(run, word, flags) }];
}

async function newPassword(run: CommandRun, name: string, flags: PasswordFlags): Promise<string> {
  if (flags.interactive) return askNewPassword(run.cli.io, name);
  for await (const line of readLines(run.cli.io.stdin)) {
    const [password] = line.trim().split(/\s+/);
    if (password) return password;
  }
  return "";
}

function deleteUser(run: CommandRun, args: string[], flags: YesFlags): Promise<void> {
  const name = oneName("user", "delete", args);
  return revokeAccess(
    run,
    { kind: "user", user: name, yes: flags.yes },
    (auth) => auth.userDelete(name, run.callOptions),
    `User ${name} deleted`,
  );
}

function grantRole(run: CommandRun, args: string[]): Promise<void> {
  const [user, role] = userAndRole("grant", args);
  return changeAuth(
    run,
    (auth) => auth.userGrantRole(user, role, run.callOptions),
    `Role ${role} is granted to user ${user}`,
  );
}

function revokeRole(run: CommandRun, args: string[], flags: YesFlags): Promise<void> {
  const [user, role] = userAndRole("revoke-role", args);
  return revokeAccess(
    run,
    { kind: "role", role, user, yes: flags.yes },
    (auth) => auth.userRevokeRole(user, role, run.callOptions),
    `Role ${role} is revoked from user ${user}`,
  );
}

async function getUser(
  run: CommandRun,
  args: string[],
  flags: { readonly detail?: boolean },
): Promise<void> {
  const name = oneName("user", "get", args);
  await run.withClient(async ({ auth }) => {
    const user = await auth.userGet(name, run.callOptions);
    if (!flags.detail) return run.print(userRolesView(name, user));
    await run.cli.print(`User: ${name}\n`);
    for (const role of user.roles) {
      const result = await auth.roleGet(role, run.callOptions);
      await run.cli.print("\n");
      await run.print(rolePermissionsView(role, result));
    }
  });
}

async function listUsers(run: CommandRun, args: string[]): Promise<void> {
  if (args.length > 0) throw new UsageError("user list command requires no arguments");
  const { header, users } = await run.withClient(({ auth }) => auth.userList(run.callOptions));
  await run.print(nameListView(header, "User", users));
}

async function changePassword(
  run: CommandRun,
  args: string[],
  flags: PasswordFlags,
): Promise<void> {
  const name = oneName("user", "passwd", args);
  const password = await newPassword(run, name, flags);
  await revokeAccess(
    run,
    { kind: "password", user: name, yes: flags.yes },
    (auth) => auth.userChangePassword(name, password, run.callOptions),
    "Password updated",
  );
}

function userAndRole(command: string, args: readonly string[]): [user: string, role: string] {
  const [user, role] = args;
  if (user !== undefined && role !== undefined && args.length === 2) return [user, role];
  throw new UsageError(
    `user ${command} command requires user name and role name as its argument`,
    "`portal user list` and `portal role list` show the existing names",
  );
}
