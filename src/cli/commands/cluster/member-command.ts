// Defines `portal member` and its subcommands.

import type { Command } from "commander";
import { UsageError } from "../../../base/operation-error.ts";
import type { Cluster, MemberList } from "../../../client/cluster.ts";
import {
  type Cli,
  type CommandRun,
  clientCommand,
  commandGroup,
  singleArgument,
} from "../../context/command-run.ts";
import {
  type MemberChange,
  memberAddedView,
  memberChangedView,
  memberListView,
} from "../../output/member-views.ts";
import { parseHexId } from "../../text/parse-number.ts";
import { isSerializable } from "../kv/range-flags.ts";

const idHelp = "hexadecimal ID, as in `portal member list`";

interface UrlFlags {
  readonly peerUrls?: string;
  readonly learner?: boolean;
}

const peerUrlsOption = ["--peer-urls <urls>", "comma-separated peer URLs of the member"] as const;

export function memberCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "member",
    summary: "Manage cluster membership",
    examples: ["portal member list -w table"],
  });
  clientCommand(cli, group, {
    usage: "list",
    summary: "List the members",
    examples: ["portal member list", "portal member list -w json --hex"],
    aliases: ["ls"],
    action: list,
  }).option("--consistency <level>", "read consistency: l (linearizable) or s (serializable)", "l");
  clientCommand(cli, group, {
    usage: "add <name>",
    arguments: { name: "the --name with which the new member will start" },
    summary: "Add a member and print the settings to start it with",
    examples: ["portal member add m2 --peer-urls=http://10.0.0.2:2380 --learner"],
    action: add,
  })
    .option(...peerUrlsOption)
    .option("--learner", "add it as a learner, which does not vote until it is promoted");
  clientCommand(cli, group, {
    usage: "remove <member-id>",
    arguments: { "member-id": idHelp },
    summary: "Remove a member",
    examples: ["portal member remove ac7c97ef0ec193b0"],
    action: (run, args) =>
      change(run, args, "removed", (client, id) => client.memberRemove(id, run.callOptions)),
  });
  clientCommand<UrlFlags>(cli, group, {
    usage: "update <member-id>",
    arguments: { "member-id": idHelp },
    summary: "Change a member's peer URLs",
    examples: ["portal member update ac7c97ef0ec193b0 --peer-urls=http://10.0.0.3:2380"],
    action: (run, args, flags) => {
      const urls = peerUrls(flags);
      return change(run, args, "updated", (client, id) =>
        client.memberUpdate(id, urls, run.callOptions),
      );
    },
  }).option(...peerUrlsOption);
  clientCommand(cli, group, {
    usage: "promote <member-id>",
    arguments: { "member-id": idHelp },
    summary: "Promote a learner to a voting member",
    examples: ["portal member promote ac7c97ef0ec193b0"],
    action: (run, args) =>
      change(run, args, "promoted", (client, id) => client.memberPromote(id, run.callOptions)),
  });
  return group;
}

async function list(
  run: CommandRun,
  _words: string[],
  flags: { readonly consistency: string },
): Promise<void> {
  const serializable = isSerializable(flags.consistency);
  await run.printResult(async (client) => {
    const members = await client.cluster.memberList({ serializable, ...run.callOptions });
    return memberListView(members);
  });
}

async function add(run: CommandRun, args: string[], flags: UrlFlags): Promise<void> {
  const [name, ...rest] = args;
  if (name === undefined) throw new UsageError("member name not provided");
  const url = rest.find((word) => /^http/i.test(word));
  if (rest.length > 0) {
    throw new UsageError(
      url ? `too many arguments, did you mean --peer-urls=${url}` : "too many arguments",
    );
  }
  const urls = peerUrls(flags);
  const learner = flags.learner ?? false;
  await run.printResult(async (client) => {
    const result = await client.cluster.memberAdd(urls, { learner, ...run.callOptions });
    return memberAddedView(name, result);
  });
}

async function change(
  run: CommandRun,
  args: readonly string[],
  kind: MemberChange,
  call: (client: Cluster, id: bigint) => Promise<MemberList>,
): Promise<void> {
  const text = singleArgument(args, "member ID is not provided");
  const id = parseHexId("member ID arg", text);
  await run.printResult(async (client) => {
    const result = await call(client.cluster, id);
    return memberChangedView(kind, id, result);
  });
}

function peerUrls(flags: UrlFlags): string[] {
  const urls = (flags.peerUrls ?? "").split(",").filter((url) => url !== "");
  if (urls.length > 0) return urls;
  throw new UsageError("member peer urls not provided", "e.g. --peer-urls=http://10.0.0.2:2380");
}
