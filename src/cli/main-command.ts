// Builds the command tree of `portal`. Each command's module is loaded on demand.

import { Command } from "commander";
import type { Cli } from "./commands/command-run.ts";
import { addGlobalFlags, commandNameOf } from "./commands/global-options.ts";
import { servingCommand, servingCommands } from "./serving-commands.ts";

interface Entry {
  readonly names: readonly string[];
  readonly register: (cli: Cli, program: Command) => Promise<unknown>;
}

/** All commands, in the order in which the help lists them. */
const commands: readonly Entry[] = [
  ...servingCommands.map((name) => ({
    names: [name],
    register: async (_: Cli, program: Command) => servingCommand(program, name),
  })),
  {
    names: ["agent"],
    register: async (cli, program) =>
      (await import("./commands/scheduler/agent-command.ts")).agentCommand(cli, program),
  },
  {
    names: ["transfer"],
    register: async (cli, program) =>
      (await import("./commands/scheduler/transfer-command.ts")).transferCommand(cli, program),
  },
  {
    names: ["worker"],
    register: async (cli, program) =>
      (await import("./commands/scheduler/worker-command.ts")).workerCommand(cli, program),
  },
  {
    names: ["agents"],
    register: async (cli, program) =>
      (await import("./commands/scheduler/agents-command.ts")).agentsCommand(cli, program),
  },
  {
    names: ["services"],
    register: async (cli, program) =>
      (await import("./commands/services-command.ts")).servicesCommand(cli, program),
  },
  {
    names: ["get"],
    register: async (cli, program) =>
      (await import("./commands/kv/get-command.ts")).getCommand(cli, program),
  },
  {
    names: ["put"],
    register: async (cli, program) =>
      (await import("./commands/kv/put-command.ts")).putCommand(cli, program),
  },
  {
    names: ["del", "delete"],
    register: async (cli, program) =>
      (await import("./commands/kv/del-command.ts")).delCommand(cli, program),
  },
  {
    names: ["txn"],
    register: async (cli, program) =>
      (await import("./commands/kv/txn-command.ts")).txnCommand(cli, program),
  },
  {
    names: ["watch"],
    register: async (cli, program) =>
      (await import("./commands/kv/watch-command.ts")).watchCommand(cli, program),
  },
  {
    names: ["lease"],
    register: async (cli, program) =>
      (await import("./commands/kv/lease-command.ts")).leaseCommand(cli, program),
  },
  {
    names: ["export"],
    register: async (cli, program) =>
      (await import("./commands/kv/export-command.ts")).exportCommand(cli, program),
  },
  {
    names: ["import"],
    register: async (cli, program) =>
      (await import("./commands/kv/import-command.ts")).importCommand(cli, program),
  },
  {
    names: ["compact", "compaction"],
    register: async (cli, program) =>
      (await import("./commands/kv/compact-command.ts")).compactCommand(cli, program),
  },
  {
    names: ["endpoint"],
    register: async (cli, program) =>
      (await import("./commands/cluster/endpoint-command.ts")).endpointCommand(cli, program),
  },
  {
    names: ["healthcheck"],
    register: async (cli, program) =>
      (await import("./commands/cluster/healthcheck-command.ts")).healthcheckCommand(cli, program),
  },
  {
    names: ["cluster"],
    register: async (cli, program) =>
      (await import("./commands/cluster/cluster-command.ts")).clusterCommand(cli, program),
  },
  {
    names: ["member"],
    register: async (cli, program) =>
      (await import("./commands/cluster/member-command.ts")).memberCommand(cli, program),
  },
  {
    names: ["move-leader"],
    register: async (cli, program) =>
      (await import("./commands/cluster/move-leader-command.ts")).moveLeaderCommand(cli, program),
  },
  {
    names: ["alarm"],
    register: async (cli, program) =>
      (await import("./commands/cluster/alarm-command.ts")).alarmCommand(cli, program),
  },
  {
    names: ["defrag"],
    register: async (cli, program) =>
      (await import("./commands/cluster/defrag-command.ts")).defragCommand(cli, program),
  },
  {
    names: ["downgrade"],
    register: async (cli, program) =>
      (await import("./commands/cluster/downgrade-command.ts")).downgradeCommand(cli, program),
  },
  {
    names: ["auth"],
    register: async (cli, program) =>
      (await import("./commands/auth/auth-command.ts")).authCommand(cli, program),
  },
  {
    names: ["user"],
    register: async (cli, program) =>
      (await import("./commands/auth/user-command.ts")).userCommand(cli, program),
  },
  {
    names: ["role"],
    register: async (cli, program) =>
      (await import("./commands/auth/role-command.ts")).roleCommand(cli, program),
  },
  {
    names: ["lock"],
    register: async (cli, program) =>
      (await import("./commands/kv/lock-command.ts")).lockCommand(cli, program),
  },
  {
    names: ["elect"],
    register: async (cli, program) =>
      (await import("./commands/kv/elect-command.ts")).electCommand(cli, program),
  },
  {
    names: ["snapshot"],
    register: async (cli, program) =>
      (await import("./commands/snapshot/snapshot-command.ts")).snapshotCommand(cli, program),
  },
  {
    names: ["backup"],
    register: async (cli, program) =>
      (await import("./commands/snapshot/backup-command.ts")).backupCommand(cli, program),
  },
  {
    names: ["restore"],
    register: async (cli, program) =>
      (await import("./commands/snapshot/restore-command.ts")).restoreCommand(cli, program),
  },
  {
    names: ["migrate"],
    register: async (cli, program) =>
      (await import("./commands/migration/migrate-command.ts")).migrateCommand(cli, program),
  },
  {
    names: ["make-mirror"],
    register: async (cli, program) =>
      (await import("./commands/migration/make-mirror-command.ts")).makeMirrorCommand(cli, program),
  },
  {
    names: ["check"],
    register: async (cli, program) =>
      (await import("./commands/cluster/check-command.ts")).checkCommand(cli, program),
  },
  {
    names: ["perf"],
    register: async (cli, program) =>
      (await import("./commands/cluster/check-command.ts")).perfCommand(
        cli,
        program,
        "portal perf",
      ),
  },
  {
    // `completion` has no name here, so that running it loads the whole tree, which it needs.
    names: [],
    register: async (cli, program) =>
      (await import("./commands/completion-command.ts")).completionCommand(cli, program),
  },
  {
    names: ["version"],
    register: async (cli, program) =>
      (await import("./commands/version-command.ts")).versionCommand(cli, program),
  },
];

/**
 * Builds the tree for `cli.argv`. To start quickly, it loads only the named command. Help,
 * completion and unknown commands load all of them.
 */
export async function mainCommand(cli: Cli): Promise<Command> {
  const { bold, dim } = cli.colors(cli.io.stdout);
  const program = new Command("portal")
    .description("A distributed key-value store that implements the etcd v3 API.")
    .usage("[global options] <command>")
    .enablePositionalOptions()
    .showSuggestionAfterError(true)
    .helpCommand("help [command]", "Show help for a command")
    .exitOverride()
    .configureOutput({
      writeOut: (text) => cli.io.stdout.write(cli.spell(text)),
      // Commander writes here only the help for a group without a subcommand. `runCommandLine`
      // prints all errors.
      writeErr: (text) => cli.io.stdout.write(cli.spell(text)),
      outputError: () => {},
      getOutHelpWidth: () => cli.io.stdout.columns ?? 100,
      getOutHasColors: () => cli.colors(cli.io.stdout).isColorSupported,
    })
    .configureHelp({
      // Wrap in an 80-column terminal too, where the names leave less than commander's default
      // minimum of 40.
      minWidthToWrap: 30,
      styleTitle: (text) => bold(text),
      subcommandTerm: (command) => {
        const words = command.usage().replace(/^\[(options|flags)\] ?/, "");
        return words === "" ? command.name() : `${command.name()} ${words}`;
      },
    });
  // Subcommands inherit the settings above when they are created, so register them afterwards.
  const wanted = commands.find(({ names }) => names.includes(commandNameOf(cli.argv)));
  for (const { register } of wanted ? [wanted] : commands) {
    await register(cli, program);
  }
  addGlobalFlags(program, { hidden: false });
  return program.addHelpText("after", () => examples(bold, dim));
}

function examples(bold: (text: string) => string, dim: (text: string) => string): string {
  return [
    "",
    bold("Examples:"),
    `  $ portal server --data-dir ./data     ${dim("# start one member on 127.0.0.1:2379")}`,
    "  $ portal put greeting hello",
    "  $ portal get greeting",
    "  $ portal watch --prefix ''",
    "",
    dim(
      "Global options can also be set in the environment, e.g. PORTAL_ENDPOINTS or ETCDCTL_ENDPOINTS.",
    ),
    dim("`portal <command> --help` shows a command's own options and examples."),
  ].join("\n");
}
