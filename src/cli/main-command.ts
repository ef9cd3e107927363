// Builds the command tree of `portal`. Each command's module is loaded on demand.

import { Command } from "commander";
import { UsageError } from "../base/operation-error.ts";
import type { Cli } from "./context/command-run.ts";
import { addGlobalFlags, commandNameOf } from "./context/global-options.ts";

const servingSummaries = {
  server: "Run a cluster member",
  statefulset: "Run a member as a pod of a Kubernetes StatefulSet",
  "grpc-proxy": "Run a gRPC proxy that coalesces watches and caches reads",
  gateway: "Run a TCP proxy that forwards connections to cluster members",
};

type AddCommand = (cli: Cli, program: Command) => Command;

/** The client commands, in the order in which the help lists them. */
const commands: Readonly<Record<string, () => Promise<AddCommand>>> = {
  setup: async () => (await import("./commands/scheduler/setup-command.ts")).setupCommand,
  init: async () => (await import("./commands/scheduler/app-commands.ts")).initCommand,
  deploy: async () => (await import("./commands/scheduler/app-commands.ts")).deployCommand,
  status: async () => (await import("./commands/scheduler/app-view-commands.ts")).statusCommand,
  logs: async () => (await import("./commands/scheduler/app-view-commands.ts")).logsCommand,
  rollback: async () => (await import("./commands/scheduler/app-commands.ts")).rollbackCommand,
  restart: async () => (await import("./commands/scheduler/app-commands.ts")).restartCommand,
  stop: async () => (await import("./commands/scheduler/app-commands.ts")).stopCommand,
  start: async () => (await import("./commands/scheduler/app-commands.ts")).startCommand,
  maintenance: async () =>
    (await import("./commands/scheduler/app-commands.ts")).maintenanceCommand,
  secrets: async () => (await import("./commands/scheduler/app-commands.ts")).secretsCommand,
  destroy: async () => (await import("./commands/scheduler/app-commands.ts")).destroyCommand,
  data: async () => (await import("./commands/scheduler/data-command.ts")).dataCommand,
  run: async () => (await import("./commands/scheduler/run-command.ts")).runCommand,
  agent: async () => (await import("./commands/scheduler/agent-command.ts")).agentCommand,
  transfer: async () => (await import("./commands/scheduler/transfer-command.ts")).transferCommand,
  worker: async () => (await import("./commands/scheduler/worker-command.ts")).workerCommand,
  agents: async () => (await import("./commands/scheduler/agents-command.ts")).agentsCommand,
  servers: async () => (await import("./commands/scheduler/servers-command.ts")).serversCommand,
  token: async () => (await import("./commands/scheduler/token-command.ts")).tokenCommand,
  login: async () => (await import("./commands/scheduler/token-command.ts")).loginCommand,
  logout: async () => (await import("./commands/scheduler/token-command.ts")).logoutCommand,
  services: async () => (await import("./commands/services-command.ts")).servicesCommand,
  get: async () => (await import("./commands/kv/get-command.ts")).getCommand,
  ls: async () => (await import("./commands/kv/listing-commands.ts")).lsCommand,
  du: async () => (await import("./commands/kv/listing-commands.ts")).duCommand,
  put: async () => (await import("./commands/kv/put-command.ts")).putCommand,
  del: async () => (await import("./commands/kv/del-command.ts")).delCommand,
  txn: async () => (await import("./commands/kv/txn-command.ts")).txnCommand,
  watch: async () => (await import("./commands/kv/watch-command.ts")).watchCommand,
  lease: async () => (await import("./commands/kv/lease-command.ts")).leaseCommand,
  export: async () => (await import("./commands/kv/export-command.ts")).exportCommand,
  import: async () => (await import("./commands/kv/import-command.ts")).importCommand,
  compact: async () => (await import("./commands/kv/compact-command.ts")).compactCommand,
  endpoint: async () => (await import("./commands/cluster/endpoint-command.ts")).endpointCommand,
  healthcheck: async () =>
    (await import("./commands/cluster/healthcheck-command.ts")).healthcheckCommand,
  cluster: async () => (await import("./commands/cluster/cluster-command.ts")).clusterCommand,
  audit: async () => (await import("./commands/cluster/audit-command.ts")).auditCommand,
  member: async () => (await import("./commands/cluster/member-command.ts")).memberCommand,
  "move-leader": async () =>
    (await import("./commands/cluster/move-leader-command.ts")).moveLeaderCommand,
  alarm: async () => (await import("./commands/cluster/alarm-command.ts")).alarmCommand,
  defrag: async () => (await import("./commands/cluster/defrag-command.ts")).defragCommand,
  downgrade: async () => (await import("./commands/cluster/downgrade-command.ts")).downgradeCommand,
  auth: async () => (await import("./commands/auth/auth-command.ts")).authCommand,
  user: async () => (await import("./commands/auth/user-command.ts")).userCommand,
  role: async () => (await import("./commands/auth/role-command.ts")).roleCommand,
  lock: async () => (await import("./commands/kv/lock-command.ts")).lockCommand,
  elect: async () => (await import("./commands/kv/elect-command.ts")).electCommand,
  snapshot: async () => (await import("./commands/snapshot/snapshot-command.ts")).snapshotCommand,
  backup: async () => (await import("./commands/snapshot/backup-command.ts")).backupCommand,
  restore: async () => (await import("./commands/snapshot/restore-command.ts")).restoreCommand,
  migrate: async () => (await import("./commands/migration/migrate-command.ts")).migrateCommand,
  "make-mirror": async () =>
    (await import("./commands/migration/make-mirror-command.ts")).makeMirrorCommand,
  check: async () => (await import("./commands/cluster/check-command.ts")).checkCommand,
  perf: async () => (await import("./commands/cluster/check-command.ts")).perfCommand,
  completion: async () => (await import("./commands/completion-command.ts")).completionCommand,
  version: async () => (await import("./commands/version-command.ts")).versionCommand,
};

const aliases = new Map([
  ["delete", "del"],
  ["compaction", "compact"],
]);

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
  const typed = commandNameOf(cli.argv);
  const name = aliases.get(typed) ?? typed;
  const needsAll = name === "completion" || !Object.hasOwn(commands, name);
  if (needsAll) addServingCommands(program);
  for (const [each, load] of Object.entries(commands)) {
    if (needsAll || each === name) (await load())(cli, program);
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

/**
 * Adds placeholders that make the server commands appear in help and completion. src/main.ts starts
 * those commands directly, based on the first argument, without loading the client command tree.
 */
function addServingCommands(program: Command): void {
  for (const [name, summary] of Object.entries(servingSummaries)) {
    program
      .command(name)
      .summary(summary)
      .description(`\`portal ${name} --help\` lists its flags.`)
      .usage(name === "server" ? "[flags]" : "start [flags]")
      .helpOption(false)
      .allowUnknownOption()
      .allowExcessArguments()
      .argument("[flags...]")
      .action(() => {
        throw new UsageError(
          `\`${name}\` must be the first argument, before any option`,
          `portal ${name} --help`,
        );
      });
  }
}
