// Defines the arguments, flags and help of `portal worker` and its subcommands. The actions are in
// src/cli/worker.

import { type Command, Option } from "commander";
import { type Cli, clientCommand, commandGroup } from "../../context/command-run.ts";
import { addSpecFlags, duration, list as names, pairs } from "../../worker/add-spec-flags.ts";
import { addLogFlags } from "./log-flags.ts";

const nameHelp = "name of a worker, as in `portal worker list`";
const instanceHelp = "one instance, as in `portal worker show` (default: all)";
const settingHelp = "environment variable or field of the specification to set";
const unsetHelp = "remove environment variables, or reset fields to their defaults";

const secretFileOption = [
  "--secret-file <file>",
  "store the NAME=value lines of a file, such as .env, as the worker's secrets",
  (file: string, before?: string[]) => [...(before ?? []), file],
] as const;

export const waitTimeoutOption = [
  "--wait-timeout <duration>",
  "maximum time to wait (default: until there is no progress for 1m)",
  duration("wait-timeout"),
] as const;

export function workerCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "worker",
    summary: "Manage workers, the processes that the scheduler keeps running",
    examples: [
      "portal worker create demo --count 3 -- node server.js",
      "portal worker deploy web ./app --port 8080 -- node server.js",
      "portal worker list",
      "portal worker logs demo --follow",
    ],
  });
  group.commandsGroup("Deployment commands:");
  deployCommand(cli, group);
  addCreateCommands(cli, group);
  importCommand(cli, group);
  setCommand(cli, group);
  group.commandsGroup("Inspection commands:");
  addReadCommands(cli, group);
  addObserveCommands(cli, group);
  group.commandsGroup("Control commands:");
  addLifecycleCommands(cli, group);
  addOperationCommands(cli, group);
  execCommand(cli, group);
  group.commandsGroup("Maintenance commands:");
  pruneCommand(cli, group);
  dataCommand(cli, group);
  webhookCommand(cli, group);
  schemaCommand(cli, group);
  return group;
}

function deployCommand(cli: Cli, group: Command): void {
  const command = clientCommand(cli, group, {
    usage: "deploy <name> <directory|archive|url> [KEY=VALUE...] [-- command...]",
    arguments: {
      name: "worker to create or update",
      "directory|archive|url":
        "the code: a local directory, a .tar or .tar.gz archive, or the URL of an archive",
      "KEY=VALUE": settingHelp,
      command: "program to run, with its arguments; required for a new worker",
    },
    summary: "Ship code to the agents and run it, rolling back if it fails",
    details:
      "Creates the worker, or changes it as `portal worker set` does, so the defaults below apply only to a new worker. Waits for the result, and exits with status 1 if the new code fails. A directory is packed without .git and kept in the store, up to 512 MiB. Only its changed parts are uploaded. Agents download a URL themselves.",
    examples: [
      "portal worker deploy web ./app --count 3 --port 8080 --check /health -- node server.js",
      "portal worker deploy web ./app --exclude .env --exclude '*.log'",
      "portal worker deploy web https://example.com/web.tar.gz --sha256 CHECKSUM",
    ],
    load: async () => (await import("../../worker/deploy-action.ts")).deploy,
  })
    .option("--sha256 <checksum>", "SHA-256 checksum of the archive; required for a URL")
    .option(
      "--exclude <pattern>",
      "omit matching files from this and later deploys, e.g. '*.log' or /test",
      (pattern, before?: string[]) => [...(before ?? []), pattern],
    )
    .option(
      "--drop-exclude <pattern>",
      "forget a pattern that an earlier deploy excluded",
      (pattern, before?: string[]) => [...(before ?? []), pattern],
    )
    .option(...secretFileOption)
    .option("--unset <keys>", unsetHelp, names);
  const descriptions: Record<string, string> = {
    "--cwd": "working directory, relative to the top of the code",
    "--wait": "wait for the result and exit with status 1 on failure (the default)",
    "--wait-timeout": "maximum time to wait (default: until the deployment succeeds or fails)",
  };
  for (const option of withWait(addSpecFlags(command)).options) {
    option.description = descriptions[option.long ?? ""] ?? option.description;
  }
}

function pruneCommand(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "prune [names...]",
    arguments: { names: "workers whose earlier code is deleted too" },
    summary: "Delete unused code and imported secrets from the store now",
    details:
      "The named workers also lose their earlier generations with other code, except the last one that succeeded. You cannot roll back to those afterwards.",
    examples: ["portal worker prune", "portal worker prune web"],
    load: async () => (await import("../../worker/prune-action.ts")).prune,
  });
}

function addCreateCommands(cli: Cli, group: Command): void {
  const create = clientCommand(cli, group, {
    usage: "create <name> -- command...",
    arguments: {
      name: "name of the new worker: up to 63 letters, digits, '.', '-' and '_'",
      command: "program to run, with its arguments",
    },
    summary: "Create a worker that keeps a command running",
    details:
      "Creating an identical worker again has no effect. For settings that have no flag, write a file and use `portal worker apply`.",
    examples: [
      "portal worker create demo --count 3 -- node server.js",
      "portal worker create web -n 2 --ready-http http://127.0.0.1:8080/ -- node web.js",
      'portal worker create report --schedule "0 6 * * *" -- ./report.sh',
      "portal worker create resize --module --threads 4 -- ./resize.js",
    ],
    load: async () => (await import("../../worker/worker-actions.ts")).create,
  });
  withWait(addSpecFlags(create));
  withWait(
    clientCommand(cli, group, {
      usage: "apply <file>",
      arguments: { file: "worker file, or - for standard input" },
      summary: "Create or update workers from a JSON or YAML file",
      details:
        "The file holds one worker, a list of workers or several YAML documents, with the fields of POST /manage/create. A worker without a count keeps its current count. Files from other supervisors are handled as by `portal worker import --replace`.",
      examples: [
        "portal worker apply web.yaml",
        "portal worker apply web.yaml --dry-run",
        "portal worker show web -w json | jq .spec > web.json",
      ],
      aliases: ["run-spec"],
      load: async () => (await import("../../worker/worker-actions.ts")).apply,
    }).option("--dry-run", "show what would change, with secrets hidden, and change nothing"),
  );
}

function importCommand(cli: Cli, group: Command): void {
  const command = clientCommand(cli, group, {
    usage: "import <file>...",
    arguments: { file: "another supervisor's configuration, such as ecosystem.config.js" },
    summary: "Create workers from pm2, supervisord, systemd or Compose files, or a Procfile",
    details:
      "Prints the workers that it created and every setting that it could not convert. A pm2 file written in JavaScript is executed, even with --dry-run.",
    examples: [
      "portal worker import ecosystem.config.js --profile production",
      "portal worker import Procfile --prefix shop-",
      "portal worker import /etc/supervisor/supervisord.conf --dry-run > workers.yaml",
    ],
    load: async () => (await import("../../worker/import-action.ts")).importFiles,
  });
  const formats = ["pm2", "procfile", "supervisord", "systemd", "compose"];
  withWait(
    command
      .option("--dry-run", "print a file for `portal worker apply` instead of creating workers")
      .option("--only <names>", "import only these programs", names)
      .option("--prefix <text>", "prefix to add to every worker name")
      .option("--replace", "update existing workers that have the same names")
      .option("-l, --label <name=value>", "run only on agents with this label", pairs("label"))
      .option("--profile <name>", "pm2 environment (--env) or Compose profile (--profile) to use")
      .option("--on-host", "run Compose commands directly on the host, without containers")
      .addOption(
        new Option("--format <name>", "file format, if it cannot be detected").choices(formats),
      ),
  );
}

function setCommand(cli: Cli, group: Command): void {
  const command = clientCommand(cli, group, {
    usage: "set <name> [KEY=VALUE...] [-- command...]",
    arguments: {
      name: nameHelp,
      "KEY=VALUE": settingHelp,
      command: "program and arguments that replace the current ones",
    },
    summary: "Change a worker's environment, command, count or limits",
    details:
      "Other settings stay unchanged. KEY is an environment variable unless it names a field of the worker's specification, such as count or stop.timeoutMs.",
    examples: [
      "portal worker set demo LOG_LEVEL=debug --unset OLD",
      "portal worker set demo --count 4 --memory-max 512MiB",
      "portal worker set demo restart.maxDelayMs=10s",
      "portal worker set demo -- node server.js --fast",
    ],
    load: async () => (await import("../../worker/set-action.ts")).set,
  })
    .option(...secretFileOption)
    .option("--unset <keys>", unsetHelp, names);
  // An omitted flag keeps the current value, so the help must not show the defaults of `create`.
  for (const option of addSpecFlags(command).options) {
    option.description = option.description.replace(/ \(default: .*\)$/, "");
  }
  withWait(command);
}

function execCommand(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "exec <name>[/<instance>] [-- command...]",
    arguments: {
      name: nameHelp,
      instance: "number of the instance whose environment the command gets (default: 0)",
      command: "program to run, with its arguments (default: a shell)",
    },
    summary: "Run a one-off command with a worker's environment, secrets, directory and user",
    details:
      "Runs on an agent if the worker has deployed code or is isolated, or if you use a deploy token. Otherwise runs on this machine. Without a command, starts a shell. Exits with the command's exit code.",
    examples: [
      "portal worker exec demo -- npm run migrate",
      "portal worker exec demo --remote -- node --version",
    ],
    load: async () => (await import("../../worker/exec-action.ts")).exec,
  })
    .option("--shell", "run the command as a shell command line")
    .option("--remote", "run on an agent, even if the command could run on this machine")
    .option(
      "--wait-timeout <duration>",
      "on an agent, stop the command after this time (default: 10m with --remote and without a terminal)",
      duration("wait-timeout"),
    );
}

function addReadCommands(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "list",
    summary: "List all workers",
    examples: ["portal worker list", "portal worker list -w json"],
    aliases: ["ls"],
    load: async () => (await import("../../worker/worker-actions.ts")).list,
  });
  clientCommand(cli, group, {
    usage: "show <name>",
    arguments: { name: nameHelp },
    summary: "Show a worker, its instances and any problems",
    examples: ["portal worker show demo"],
    load: async () => (await import("../../worker/worker-actions.ts")).show,
  });
  clientCommand(cli, group, {
    usage: "why <name>",
    arguments: { name: nameHelp },
    summary: "Explain why a worker is not in its desired state",
    examples: ["portal worker why demo"],
    load: async () => (await import("../../worker/worker-actions.ts")).why,
  });
  clientCommand(cli, group, {
    usage: "history <name>",
    arguments: { name: nameHelp },
    summary: "Show a worker's earlier generations",
    examples: ["portal worker history demo"],
    load: async () => (await import("../../worker/worker-actions.ts")).history,
  });
  clientCommand(cli, group, {
    usage: "jobs",
    summary: "List the runs of jobs and schedules",
    examples: ["portal worker jobs"],
    load: async () => (await import("../../worker/worker-actions.ts")).jobs,
  });
}

function addObserveCommands(cli: Cli, group: Command): void {
  const logs = clientCommand(cli, group, {
    usage: "logs <name>[/<instance>]",
    arguments: { name: nameHelp, instance: instanceHelp },
    summary: "Show the output of a worker's instances, merged in time order",
    examples: [
      "portal worker logs demo --follow",
      "portal worker logs demo/0 --lines 1000",
      "portal worker logs demo --since 10m --timestamps",
      "portal worker logs demo --search timeout",
      "portal worker logs demo --all > demo.log",
    ],
    load: async () => (await import("../../worker/observe-actions.ts")).logs,
  });
  addLogFlags(logs)
    .option("--failures", "also show the site's failed requests")
    .option("--stdout", "only standard output (requires a worker with --stderr-apart)")
    .option("--stderr", "only standard error (requires a worker with --stderr-apart)")
    .option("--agent <name>", "only output from this agent")
    .option("--list", "list the available logs, including those of past instances");
  clientCommand(cli, group, {
    usage: "usage <name>",
    arguments: { name: nameHelp },
    summary: "Show a worker's CPU and memory usage over the last hour",
    examples: ["portal worker usage demo", "portal worker usage demo --day -w json"],
    load: async () => (await import("../../worker/observe-actions.ts")).workerUsage,
  }).option("--day", "show the last day instead");
}

function addLifecycleCommands(cli: Cli, group: Command): void {
  withWait(
    clientCommand(cli, group, {
      usage: "scale <name> <count>",
      arguments: { name: nameHelp, count: "number of instances to run, from 0 to 10000" },
      summary: "Change the number of instances",
      examples: ["portal worker scale demo 5"],
      load: async () => (await import("../../worker/worker-actions.ts")).scale,
    }),
  );
  withWait(
    clientCommand(cli, group, {
      usage: "restart <name>[/<instance>]",
      arguments: { name: nameHelp, instance: instanceHelp },
      summary: "Restart all instances one at a time, or a single instance",
      examples: ["portal worker restart demo", "portal worker restart demo/2"],
      load: async () => (await import("../../worker/worker-actions.ts")).restart,
    }),
  );
  withWait(
    clientCommand(cli, group, {
      usage: "stop <name>...",
      arguments: { name: nameHelp },
      summary: "Stop all instances but keep the worker",
      details: "Workers that are stopped together stop before the workers that they depend on.",
      examples: ["portal worker stop demo", "portal worker stop web database"],
      load: async () => (await import("../../worker/worker-actions.ts")).stop,
    }),
  );
  withWait(
    clientCommand(cli, group, {
      usage: "start <name>...",
      arguments: { name: nameHelp },
      summary: "Start a stopped worker",
      examples: ["portal worker start demo"],
      load: async () => (await import("../../worker/worker-actions.ts")).start,
    }),
  );
  withWait(
    clientCommand(cli, group, {
      usage: "roll-back <name> [generation]",
      arguments: {
        name: nameHelp,
        generation: "number of a generation, as in `portal worker history`",
      },
      summary: "Roll a worker back to an earlier generation",
      details:
        "Without a generation, deployed code returns to the previous code and keeps the current secrets. A named generation is restored with its secrets.",
      examples: ["portal worker roll-back demo", "portal worker roll-back demo 3"],
      aliases: ["rollback"],
      load: async () => (await import("../../worker/worker-actions.ts")).rollBack,
    }),
  );
  withWait(
    clientCommand(cli, group, {
      usage: "delete <name>...",
      arguments: { name: nameHelp },
      summary: "Stop all instances and delete the worker",
      examples: ["portal worker delete demo"],
      aliases: ["rm"],
      load: async () => (await import("../../worker/worker-actions.ts")).remove,
    }),
  );
}

function addOperationCommands(cli: Cli, group: Command): void {
  withWait(
    clientCommand(cli, group, {
      usage: "run <name>",
      arguments: { name: nameHelp },
      summary: "Start a run of a scheduled worker now",
      details: "The run follows schedule.overlap, and does not shift the regular runs.",
      examples: ["portal worker run report --wait"],
      load: async () => (await import("../../worker/operation-actions.ts")).runNow,
    }),
  );
  clientCommand(cli, group, {
    usage: "signal <name>[/<instance>] <signal>",
    arguments: {
      name: nameHelp,
      instance: instanceHelp,
      signal: "name of the signal, such as HUP or SIGUSR2",
    },
    summary: "Send a signal to a worker or to one of its instances",
    details:
      "The signal reaches each instance's program, or all its processes in Node.js cluster mode. Exits with status 1 if an instance did not receive it.",
    examples: ["portal worker signal demo HUP", "portal worker signal demo/0 SIGUSR2"],
    load: async () => (await import("../../worker/operation-actions.ts")).signal,
  });
}

function dataCommand(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "data [list|move|forget|delete] [name] [agent]",
    arguments: {
      "list|move|forget|delete": "what to do with the kept data (default: list)",
      name: "worker that owns the data; required except for `list`",
      agent: "destination of `move`",
    },
    summary: "List, move or delete the directories that workers keep with --keep",
    details:
      "A change requires a stopped or deleted worker. `move` pins the worker to another agent, and `forget` unpins it. Neither copies or deletes files. `delete` removes the files permanently.",
    examples: [
      "portal worker data",
      "portal worker data move web two",
      "portal worker data delete web",
    ],
    load: async () => (await import("../../worker/data-action.ts")).data,
  });
}

function webhookCommand(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "webhook [url]",
    arguments: { url: "HTTP or HTTPS address that receives each alert in a POST request" },
    summary: "Send failures, rollbacks and missed runs of all workers to a URL",
    details: "Without a URL, shows the current webhook and the state of its deliveries.",
    examples: [
      "portal worker webhook https://hooks.example.com/portal --test",
      "portal worker webhook",
    ],
    load: async () => (await import("../../worker/webhook-action.ts")).webhook,
  })
    .option("--test", "queue a test alert")
    .option("--resolved", "also send the end of each alert, which is the default for a new URL")
    .option("--no-resolved", "send only failures")
    .option("--off", "remove the webhook and discard its queued alerts");
}

function schemaCommand(cli: Cli, group: Command): void {
  clientCommand(cli, group, {
    usage: "schema <kind>",
    arguments: {
      kind: "kind of record, such as workers, agents or events; an unknown kind lists them all",
    },
    summary: "Print the JSON schema of a kind of scheduler record",
    examples: ["portal worker schema workers", "portal worker schema claims"],
    load: async () => (await import("../../worker/worker-actions.ts")).schema,
  });
}

export function withWait(command: Command): Command {
  return command
    .option(
      "--wait",
      "wait for the result and exit with status 1 on failure (the default on a terminal)",
    )
    .option("--no-wait", "return without waiting for the result")
    .option(...waitTimeoutOption);
}
