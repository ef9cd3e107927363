// Lists the top-level commands of `portal` by task, each with a function that loads its module.

import type { Command } from "commander";
import { UsageError } from "../base/operation-error.ts";
import type { Cli } from "./context/command-run.ts";

type LoadCommand = () => Promise<(cli: Cli, program: Command) => Command>;

interface HelpGroup {
  /** Scripts that read the help find the commands by this ending. */
  readonly heading: `${string} commands:`;
  readonly commands: Readonly<Record<string, LoadCommand>>;
}

/**
 * The help keeps this order, so the most used commands come first. A group's key names its page in
 * the command reference.
 */
export const commandTable: Readonly<Record<string, HelpGroup>> = {
  keys: {
    heading: "Key commands:",
    commands: {
      get: async () => (await import("./commands/kv/get-command.ts")).getCommand,
      put: async () => (await import("./commands/kv/put-command.ts")).putCommand,
      del: async () => (await import("./commands/kv/del-command.ts")).delCommand,
      ls: async () => (await import("./commands/kv/listing-commands.ts")).lsCommand,
      watch: async () => (await import("./commands/kv/watch-command.ts")).watchCommand,
      history: async () => (await import("./commands/kv/history-command.ts")).historyCommand,
      revert: async () => (await import("./commands/kv/revert-command.ts")).revertCommand,
      txn: async () => (await import("./commands/kv/txn-command.ts")).txnCommand,
      lease: async () => (await import("./commands/kv/lease-command.ts")).leaseCommand,
      lock: async () => (await import("./commands/kv/lock-command.ts")).lockCommand,
      elect: async () => (await import("./commands/kv/elect-command.ts")).electCommand,
      du: async () => (await import("./commands/kv/listing-commands.ts")).duCommand,
      export: async () => (await import("./commands/kv/export-command.ts")).exportCommand,
      import: async () => (await import("./commands/kv/import-command.ts")).importCommand,
      compact: async () => (await import("./commands/kv/compact-command.ts")).compactCommand,
    },
  },
  apps: {
    heading: "App commands:",
    commands: {
      init: async () => (await import("./commands/scheduler/app-commands.ts")).initCommand,
      deploy: async () => (await import("./commands/scheduler/app-commands.ts")).deployCommand,
      status: async () => (await import("./commands/scheduler/app-view-commands.ts")).statusCommand,
      logs: async () => (await import("./commands/scheduler/app-view-commands.ts")).logsCommand,
      rollback: async () => (await import("./commands/scheduler/app-commands.ts")).rollbackCommand,
      restart: async () => (await import("./commands/scheduler/app-commands.ts")).restartCommand,
      stop: async () => (await import("./commands/scheduler/app-commands.ts")).stopCommand,
      start: async () => (await import("./commands/scheduler/app-commands.ts")).startCommand,
      secrets: async () => (await import("./commands/scheduler/app-commands.ts")).secretsCommand,
      run: async () => (await import("./commands/scheduler/run-command.ts")).runCommand,
      maintenance: async () =>
        (await import("./commands/scheduler/app-commands.ts")).maintenanceCommand,
      destroy: async () => (await import("./commands/scheduler/app-commands.ts")).destroyCommand,
      setup: async () => (await import("./commands/scheduler/setup-command.ts")).setupCommand,
      servers: async () => (await import("./commands/scheduler/servers-command.ts")).serversCommand,
    },
  },
  cluster: {
    heading: "Cluster commands:",
    commands: {
      server: placeholder("server", "Run a member of the store, alone or in a cluster"),
      cluster: async () => (await import("./commands/cluster/cluster-command.ts")).clusterCommand,
      member: async () => (await import("./commands/cluster/member-command.ts")).memberCommand,
      endpoint: async () =>
        (await import("./commands/cluster/endpoint-command.ts")).endpointCommand,
      alarm: async () => (await import("./commands/cluster/alarm-command.ts")).alarmCommand,
      defrag: async () => (await import("./commands/cluster/defrag-command.ts")).defragCommand,
      "move-leader": async () =>
        (await import("./commands/cluster/move-leader-command.ts")).moveLeaderCommand,
      audit: async () => (await import("./commands/cluster/audit-command.ts")).auditCommand,
      migrate: async () => (await import("./commands/migration/migrate-command.ts")).migrateCommand,
      "make-mirror": async () =>
        (await import("./commands/migration/make-mirror-command.ts")).makeMirrorCommand,
      check: async () => (await import("./commands/cluster/check-command.ts")).checkCommand,
      perf: async () => (await import("./commands/cluster/check-command.ts")).perfCommand,
      healthcheck: async () =>
        (await import("./commands/cluster/healthcheck-command.ts")).healthcheckCommand,
      downgrade: async () =>
        (await import("./commands/cluster/downgrade-command.ts")).downgradeCommand,
      statefulset: placeholder("statefulset", "Run a member as a pod of a Kubernetes StatefulSet"),
      "grpc-proxy": placeholder(
        "grpc-proxy",
        "Run a gRPC proxy that coalesces watches and caches reads",
      ),
      gateway: placeholder(
        "gateway",
        "Run a TCP proxy that forwards connections to cluster members",
      ),
    },
  },
  backups: {
    heading: "Backup commands:",
    commands: {
      backup: async () => (await import("./commands/snapshot/backup-command.ts")).backupCommand,
      restore: async () => (await import("./commands/snapshot/restore-command.ts")).restoreCommand,
      snapshot: async () =>
        (await import("./commands/snapshot/snapshot-command.ts")).snapshotCommand,
      data: async () => (await import("./commands/scheduler/data-command.ts")).dataCommand,
    },
  },
  users: {
    heading: "User and token commands:",
    commands: {
      user: async () => (await import("./commands/auth/user-command.ts")).userCommand,
      role: async () => (await import("./commands/auth/role-command.ts")).roleCommand,
      auth: async () => (await import("./commands/auth/auth-command.ts")).authCommand,
      token: async () => (await import("./commands/scheduler/token-command.ts")).tokenCommand,
      login: async () => (await import("./commands/scheduler/token-command.ts")).loginCommand,
      logout: async () => (await import("./commands/scheduler/token-command.ts")).logoutCommand,
    },
  },
  workers: {
    heading: "Worker commands:",
    commands: {
      worker: async () => (await import("./commands/scheduler/worker-command.ts")).workerCommand,
      agents: async () => (await import("./commands/scheduler/agents-command.ts")).agentsCommand,
      agent: async () => (await import("./commands/scheduler/agent-command.ts")).agentCommand,
      transfer: async () =>
        (await import("./commands/scheduler/transfer-command.ts")).transferCommand,
    },
  },
  other: {
    heading: "Other commands:",
    commands: {
      services: async () => (await import("./commands/services-command.ts")).servicesCommand,
      completion: async () => (await import("./commands/completion-command.ts")).completionCommand,
      version: async () => (await import("./commands/version-command.ts")).versionCommand,
    },
  },
};

/**
 * Makes a server command appear in help and completion. src/main.ts starts such a command directly,
 * based on the first argument, without loading the client command tree.
 */
function placeholder(name: string, summary: string): LoadCommand {
  return async () => (_cli, program) =>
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
