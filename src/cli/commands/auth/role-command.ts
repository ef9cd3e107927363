// Defines `portal role` and its subcommands.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { PermissionType } from "../../../client/auth.ts";
import { isOpenEnded, prefixEnd, type WireRange } from "../../../client/kv/key-range.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
} from "../../context/command-run.ts";
import { nameListView, rolePermissionsView } from "../../output/auth-views.ts";
import { changeAuth, oneName, revokeAccess, type YesFlags, yesOption } from "./auth-change.ts";

const roleHelp = "name of a role, as in `portal role list`";
const keyHelp = "a single key, a prefix, or the start of a range";
const endKeyHelp = "end of the range that starts at <key>; the end itself is excluded";

interface RangeFlags extends YesFlags {
  readonly prefix?: boolean;
  readonly fromKey?: boolean;
}

const permissionTypes: readonly PermissionType[] = ["read", "write", "readwrite"];
const zeroByte = Buffer.of(0);
const noBytes = Buffer.alloc(0);

export function roleCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "role",
    summary: "Manage roles and their permissions",
    examples: [
      "portal role add reports",
      "portal role grant-permission reports readwrite reports/ --prefix",
      "portal role get reports",
    ],
  });
  clientCommand(cli, group, {
    usage: "add <role>",
    arguments: { role: "name of the new role, which starts without permissions" },
    summary: "Add a role",
    examples: ["portal role add reports"],
    action: addRole,
  });
  clientCommand(cli, group, {
    usage: "delete <role>",
    arguments: { role: roleHelp },
    summary: "Delete a role",
    examples: ["portal role delete reports"],
    action: deleteRole,
  }).option(...yesOption);
  clientCommand(cli, group, {
    usage: "get <role>",
    arguments: { role: roleHelp },
    summary: "Show a role's permissions",
    examples: ["portal role get reports"],
    action: getRole,
  });
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the roles",
    examples: ["portal role list"],
    aliases: ["ls"],
    action: listRoles,
  });
  const withRange = (command: Command) =>
    command
      .option("--prefix", "apply to all keys that start with <key>")
      .option("--from-key", "apply to all keys greater than or equal to <key>");
  withRange(
    clientCommand(cli, group, {
      usage: "grant-permission <role> <read|write|readwrite> <key> [endkey]",
      arguments: {
        role: roleHelp,
        "read|write|readwrite": "kind of access to allow",
        key: keyHelp,
        endkey: endKeyHelp,
      },
      summary: "Grant a role access to a key or range",
      examples: [
        "portal role grant-permission reports read config",
        "portal role grant-permission reports readwrite reports/ --prefix",
        "portal role grant-permission audit read '' --prefix",
      ],
      action: grant,
    }),
  );
  withRange(
    clientCommand(cli, group, {
      usage: "revoke-permission <role> <key> [endkey]",
      arguments: { role: roleHelp, key: keyHelp, endkey: endKeyHelp },
      summary: "Revoke the permission granted for exactly this key or range",
      examples: ["portal role revoke-permission reports reports/ --prefix"],
      action: revoke,
    }),
  ).option(...yesOption);
  return group;
}

function addRole(run: CommandRun, args: string[]): Promise<void> {
  const name = oneName("role", "add", args);
  return changeAuth(run, (auth) => auth.roleAdd(name, run.callOptions), `Role ${name} created`);
}

function deleteRole(run: CommandRun, args: string[], flags: YesFlags): Promise<void> {
  const name = oneName("role", "delete", args);
  return revokeAccess(
    run,
    { kind: "role", role: name, yes: flags.yes },
    (auth) => auth.roleDelete(name, run.callOptions),
    `Role ${name} deleted`,
  );
}

async function getRole(run: CommandRun, args: string[]): Promise<void> {
  const name = oneName("role", "get", args);
  const result = await run.withClient(({ auth }) => auth.roleGet(name, run.callOptions));
  await run.print(rolePermissionsView(name, result));
}

async function listRoles(run: CommandRun, args: string[]): Promise<void> {
  if (args.length > 0) throw new UsageError("role list command requires no arguments");
  const { header, roles } = await run.withClient(({ auth }) => auth.roleList(run.callOptions));
  await run.print(nameListView(header, "Role", roles));
}

async function grant(run: CommandRun, args: string[], flags: RangeFlags): Promise<void> {
  const [role, text, ...keys] = args;
  if (role === undefined || text === undefined || keys.length === 0) {
    throw new UsageError(
      "role grant command requires role name, permission type, and key [endkey] as its argument",
      "e.g. portal role grant-permission reports readwrite reports/ --prefix",
    );
  }
  const type = permissionTypes.find((name) => name === text.toLowerCase());
  if (type === undefined)
    throw new UsageError("invalid permission type", permissionTypes.join(", "));
  const range = permissionRange(keys, flags);
  await changeAuth(
    run,
    (auth) => auth.roleGrantPermission(role, type, range, run.callOptions),
    `Role ${role} updated`,
  );
}

async function revoke(run: CommandRun, args: string[], flags: RangeFlags): Promise<void> {
  const [role, ...keys] = args;
  const [key] = keys;
  if (role === undefined || key === undefined) {
    throw new UsageError(
      "role revoke-permission command requires role name and key [endkey] as its argument",
      "`portal role get <role>` shows the role's permissions",
    );
  }
  const range = permissionRange(keys, flags);
  const end = Buffer.from(range.rangeEnd).toString();
  const what =
    end === ""
      ? `key ${key}`
      : `range [${key}, ${isOpenEnded(range.rangeEnd) ? "<open ended>" : `${end})`}`;
  await revokeAccess(
    run,
    { kind: "role", role, range, yes: flags.yes },
    (auth) => auth.roleRevokePermission(role, range, run.callOptions),
    `Permission of ${what} is revoked from role ${role}`,
  );
}

/**
 * Builds the key range as etcdctl does. An empty key means the lowest key, or all keys with
 * --prefix or --from-key.
 */
function permissionRange(args: readonly string[], flags: RangeFlags): WireRange {
  const [word = "", end, ...rest] = args;
  if (rest.length > 0)
    throw new UsageError("too many arguments: expected a key and an optional endkey");
  if (flags.prefix && flags.fromKey) {
    throw new UsageError("--from-key and --prefix flags are mutually exclusive");
  }
  if (word === "") {
    return { key: zeroByte, rangeEnd: flags.prefix || flags.fromKey ? zeroByte : noBytes };
  }
  const key = Buffer.from(word);
  if (end === undefined) {
    return { key, rangeEnd: flags.prefix ? prefixEnd(key) : flags.fromKey ? zeroByte : noBytes };
  }
  if (flags.prefix) throw new UsageError("unexpected endkey argument with --prefix flag");
  if (flags.fromKey) throw new UsageError("unexpected endkey argument with --from-key flag");
  return { key, rangeEnd: Buffer.from(end) };
}
