// Defines the arguments, flags and help of `portal worker` and its subcommands. The actions are in
// src/cli/worker.

import { type Command, Option } from "commander";
import { badArguments } from "../../exit-code.ts";
import type { ExecFlags } from "../../worker/exec-action.ts";
import type { ImportFlags } from "../../worker/import-action.ts";
import type { LogFlags, UsageFlags } from "../../worker/observe-actions.ts";
import type { SetFlags } from "../../worker/set-action.ts";
import {
  addSpecFlags,
  duration,
  list as names,
  pairs,
  type SpecFlags,
} from "../../worker/spec-flags.ts";
import type { WaitFlags } from "../../worker/tell-change.ts";
import { type AddAction, addingActions, type Cli, commandGroup } from "../command-run.ts";

type Add = AddAction<typeof import("../../worker/worker-actions.ts")>;

export function workerCommand(cli: Cli, program: Command): Command {
  const group = commandGroup(cli, program, {
    name: "worker",
    summary: "Workers: processes that are kept running",
    examples: [
      "portal worker create demo --count 3 -- node server.js",
      "portal worker list",
      "portal worker logs demo --follow",
    ],
  });
  const add = addingActions(cli, group, () => import("../../worker/worker-actions.ts"));
  makingCommands(add);
  importCommand(cli, group);
  readingCommands(add);
  observingCommands(addingActions(cli, group, () => import("../../worker/observe-actions.ts")));
  setCommand(cli, group);
  changingCommands(add);
  execCommand(cli, group);
  return group;
}

function makingCommands(add: Add): void {
  const create = add<SpecFlags & WaitFlags>(
    {
      usage: "create <name> -- <command> [arguments...]",
      summary: "Run a command, and keep it running",
      details:
        "Creating the same again changes nothing. What has no flag can be written into a file for `portal worker apply`.",
      examples: [
        "portal worker create demo --count 3 -- node server.js",
        "portal worker create web -n 2 --ready-http http://127.0.0.1:8080/ -- node web.js",
        'portal worker create report --schedule "0 6 * * *" -- ./report.sh',
        "portal worker create resize --module --threads 4 -- ./resize.js",
      ],
    },
    ({ create: action }) => action,
  );
  withWait(addSpecFlags(create));
  withWait(
    add<WaitFlags>(
      {
        usage: "apply <file>",
        summary: "Create or change workers as a JSON or YAML file says; - is standard input",
        details:
          "The file has one worker, a list of them, or several YAML documents, with the fields of POST /manage/create. A worker without a count keeps its current one. Files of other supervisors are taken as by `portal worker import --replace`.",
        examples: [
          "portal worker apply web.yaml",
          "portal worker show web -w json | jq .spec > web.json",
        ],
        aliases: ["run-spec"],
      },
      ({ apply }) => apply,
    ),
  );
}

function importCommand(cli: Cli, group: Command): void {
  const add = addingActions(cli, group, () => import("../../worker/import-action.ts"));
  const command = add<ImportFlags>(
    {
      usage: "import <file>...",
      summary: "Make workers of the files of pm2, supervisord, systemd, Compose, or a Procfile",
      details:
        "Prints what it made, and every setting that it could not take. A pm2 file in JavaScript is run, also with --dry-run.",
      examples: [
        "portal worker import ecosystem.config.js --profile production",
        "portal worker import Procfile --prefix shop-",
        "portal worker import /etc/supervisor/supervisord.conf --dry-run > workers.yaml",
      ],
    },
    ({ importFiles }) => importFiles,
  );
  const formats = ["pm2", "procfile", "supervisord", "systemd", "compose"];
  withWait(
    command
      .option("--dry-run", "make nothing, and print a file for `portal worker apply`")
      .option("--only <names>", "these programs alone", names)
      .option("--prefix <text>", "in front of every name")
      .option("--replace", "change workers of the same names")
      .option("-l, --label <name=value>", "only on agents with this label", pairs("label"))
      .option("--profile <name>", "pm2's --env, Compose's --profile")
      .option("--on-host", "Compose: run the commands without their containers")
      .addOption(new Option("--format <name>", "where the file does not tell").choices(formats)),
  );
}

function setCommand(cli: Cli, group: Command): void {
  const add = addingActions(cli, group, () => import("../../worker/set-action.ts"));
  const command = add<SetFlags>(
    {
      usage: "set <name> [KEY=VALUE...] [-- <command> [arguments...]]",
      summary: "Change variables, command, count or limits, and leave the rest",
      details:
        "A KEY is a variable, unless it names a field of the specification, as count and stop.timeoutMs do.",
      examples: [
        "portal worker set demo LOG_LEVEL=debug --unset OLD",
        "portal worker set demo --count 4 --memory-max 512MiB",
        "portal worker set demo restart.maxDelayMs=10s",
        "portal worker set demo -- node server.js --fast",
      ],
    },
    ({ set }) => set,
  ).option("--unset <keys>", "take variables away, or give fields their defaults", names);
  // An omitted flag keeps the current value, so the help must not show the defaults of `create`.
  for (const option of addSpecFlags(command).options) {
    option.description = option.description.replace(/ \(default: .*\)$/, "");
  }
  withWait(command);
}

function execCommand(cli: Cli, group: Command): void {
  const add = addingActions(cli, group, () => import("../../worker/exec-action.ts"));
  add<ExecFlags>(
    {
      usage: "exec <name>[/<instance>] [-- <command> [arguments...]]",
      summary: "Try a command with a worker's variables, secrets, folder and user",
      details: "On this machine; without a command, a shell. Ends with the command's exit code.",
      examples: [
        "portal worker exec demo -- npm run migrate",
        "portal worker exec demo --remote -- node --version",
      ],
    },
    ({ exec }) => exec,
  )
    .option("--shell", "the command is one line for the shell")
    .option("--remote", "on an agent with the worker's labels; no input, and output at the end")
    .option(
      "--wait-timeout <duration>",
      "with --remote: end it after so long (default: 10m)",
      duration("wait-timeout"),
    );
}

function readingCommands(add: Add): void {
  add(
    {
      usage: "list",
      summary: "List all workers",
      examples: ["portal worker list", "portal worker list -w json"],
      aliases: ["ls"],
    },
    ({ list }) => list,
  );
  add(
    {
      usage: "show <name>",
      summary: "Show a worker with its instances, and what is wrong",
      examples: ["portal worker show demo"],
    },
    ({ show }) => show,
  );
  add(
    {
      usage: "why <name>",
      summary: "Say why a worker is not as it should be",
      examples: ["portal worker why demo"],
    },
    ({ why }) => why,
  );
  add(
    {
      usage: "history <name>",
      summary: "Show what a worker ran before",
      examples: ["portal worker history demo"],
    },
    ({ history }) => history,
  );
  add(
    {
      usage: "jobs",
      summary: "List the runs of jobs and schedules",
      examples: ["portal worker jobs"],
    },
    ({ jobs }) => jobs,
  );
  add(
    {
      usage: "schema <kind>",
      summary: "Print the JSON schema of what lies under the scheduler's keys",
      examples: ["portal worker schema workers", "portal worker schema claims"],
    },
    ({ schema }) => schema,
  );
}

function observingCommands(add: AddAction<typeof import("../../worker/observe-actions.ts")>): void {
  add<LogFlags>(
    {
      usage: "logs <name>[/<instance>]",
      summary: "Show what the instances print, wherever they run",
      examples: [
        "portal worker logs demo --follow",
        "portal worker logs demo/0 --lines 1000",
        "portal worker logs demo --search timeout",
        "portal worker logs demo --all > demo.log",
      ],
    },
    ({ logs }) => logs,
  )
    .option("-f, --follow", "go on with what is added")
    .addOption(
      new Option(
        "--lines <number>",
        "how many of the last lines come first (default: 100)",
      ).argParser(wholeNumber("lines")),
    )
    .option("--all", "all that is kept, instead of the last lines")
    .option("--search <text>", "only lines with this text, in whatever letter case")
    .option("--stdout", "only standard output (workers with --stderr-apart)")
    .option("--stderr", "only standard error (workers with --stderr-apart)")
    .option("--agent <name>", "only what was printed on this machine")
    .option("--list", "list the logs there are, also of instances that are gone");
  add<UsageFlags>(
    {
      usage: "usage <name>",
      summary: "Show processor and memory of the last hour",
      examples: ["portal worker usage demo", "portal worker usage demo --day -w json"],
    },
    ({ workerUsage }) => workerUsage,
  ).option("--day", "of the last day");
}

function changingCommands(add: Add): void {
  withWait(
    add<WaitFlags>(
      {
        usage: "scale <name> <count>",
        summary: "Change how many instances there are",
        examples: ["portal worker scale demo 5"],
      },
      ({ scale }) => scale,
    ),
  );
  withWait(
    add<WaitFlags>(
      {
        usage: "restart <name>",
        summary: "Start all instances anew, one after the other",
        examples: ["portal worker restart demo"],
      },
      ({ restart }) => restart,
    ),
  );
  withWait(
    add<WaitFlags>(
      {
        usage: "stop <name>",
        summary: "Stop all instances; the worker stays",
        examples: ["portal worker stop demo"],
      },
      ({ stop }) => stop,
    ),
  );
  withWait(
    add<WaitFlags>(
      {
        usage: "start <name>",
        summary: "Start a worker that was stopped",
        examples: ["portal worker start demo"],
      },
      ({ start }) => start,
    ),
  );
  withWait(
    add<WaitFlags>(
      {
        usage: "roll-back <name> [generation]",
        summary: "Run again what an earlier generation ran",
        examples: ["portal worker roll-back demo", "portal worker roll-back demo 3"],
      },
      ({ rollBack }) => rollBack,
    ),
  );
  withWait(
    add<WaitFlags>(
      {
        usage: "delete <name>",
        summary: "Stop all instances and forget the worker",
        examples: ["portal worker delete demo"],
        aliases: ["rm"],
      },
      ({ remove }) => remove,
    ),
  );
}

function withWait(command: Command): Command {
  return command
    .option("--wait", "wait for the outcome, and exit with 1 on failure (default: on a terminal)")
    .option("--no-wait", "leave it to the scheduler")
    .option(
      "--wait-timeout <duration>",
      "give up waiting after so long (default: after 1m without progress)",
      duration("wait-timeout"),
    );
}

function wholeNumber(flag: string) {
  return (text: string): number => {
    if (/^\d{1,9}$/.test(text)) return Number(text);
    throw badArguments(`--${flag}: "${text}" is not a whole number`);
  };
}
