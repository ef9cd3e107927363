// Generates docs/reference/commands.md, and one page for each group of commands in `portal --help`.
import { commandTable } from "../../dist/src/cli/command-table.js";
import { ignoredFlags, unsupportedCommands } from "../../dist/src/cli/etcd-tools.js";
import { commandTree, withDescendants } from "./command-tree.mjs";
import { code, prose, sentence, table } from "./markdown.mjs";

const program = await commandTree();
const groups = Object.entries(commandTable).map(([topic, { heading }]) => ({
  topic,
  title: heading.replace(/:$/, ""),
  commands: program.children.filter((command) => command.heading === heading),
}));

const aboutGlobalOptions = `These options may come before or after a command's name. \`server\`, \`statefulset\`, \`grpc-proxy\` and \`gateway\` have their own flags
instead, and \`completion\`, \`version\` and \`help\` have none.

Each variable also exists with the prefix \`ETCDCTL_\`. An option overrides \`PORTAL_*\`, which overrides \`ETCDCTL_*\`. A duration has a
unit, as in \`500ms\` or \`1m30s\`. A switch also accepts \`=true\` and \`=false\`.

On a server that \`portal setup\` has prepared, root needs no options. A command without an address, user or certificate takes them from
\`/etc/portal/setup/admin.env\`.`;

const otherVariables = [
  [
    "`PORTAL_TOKEN`",
    "Deploy token for the app and worker commands, in place of the one that [`portal login`](commands/users.md#portal-login) saves.",
  ],
  [
    "`XDG_CONFIG_HOME`, `APPDATA`",
    "The first that is set replaces `~/.config` in `~/.config/portal/token`, the file of `portal login`.",
  ],
  [
    "`PORTAL_WATCH_KEY`, `PORTAL_WATCH_RANGE_END`",
    "Key and range end for [`portal watch`](commands/keys.md#portal-watch), in place of its arguments.",
  ],
  [
    "`PORTAL_FROM_PASSWORD`",
    "Password at the source of [`portal migrate`](commands/cluster.md#portal-migrate).",
  ],
  [
    "`PORTAL_DEST_PASSWORD`",
    "Password at the destination of [`portal make-mirror`](commands/cluster.md#portal-make-mirror).",
  ],
  [
    "`AWS_*`, `PORTAL_S3_*`",
    "Credentials and settings for [backups in S3](commands/backups.md#portal-backup).",
  ],
  [
    "`RESTIC_PASSWORD`",
    "Key of the backups that [`portal setup --restore`](commands/apps.md#portal-setup) reads, in place of a prompt.",
  ],
  [
    "`PORTAL_HEALTHCHECK`",
    "With `1`, a member or Transfer answers [`portal healthcheck`](commands/cluster.md#portal-healthcheck).",
  ],
  ["`ETCD_*`", "[The server flags](flags.md)."],
  [
    "`NO_COLOR`, `FORCE_COLOR`",
    "Turn colours off, or turn them on without a terminal. `NO_COLOR` takes precedence.",
  ],
];

export function blocks() {
  return [
    "# Commands",
    "This page lists the commands of `portal` by task. Each links to its arguments, options and examples, which `portal COMMAND --help` also\nprints. [Global options](#global-options), [environment variables](#environment-variables) and [etcd's tools](#etcd-etcdctl-and-etcdutl)\nfollow. [Exit codes](exit-codes.md) have their own page.",
    ...groups.flatMap(({ topic, title, commands }) => [
      `## ${title}`,
      commandIndex(commands, `commands/${topic}.md`),
      `[${title}](commands/${topic}.md) has the details.`,
    ]),
    "## Global options",
    aboutGlobalOptions,
    table(
      ["Option", "Default", "Description", "Variable"],
      program.options.map((option) => [...optionRow(option), code(variableOf(option))]),
    ),
    "## Environment variables",
    "Commands read these variables in addition to those of the global options.",
    table(["Variable", "Effect"], otherVariables),
    ...etcdTools(),
  ];
}

export function subpages() {
  const pageOf = ({ title, commands }) => [
    `# ${title}`,
    "[Commands](../commands.md) lists the other groups and the [global options](../commands.md#global-options).",
    commandIndex(commands),
    ...commands.flatMap(withDescendants).flatMap(section),
  ];
  return Object.fromEntries(groups.map((group) => [group.topic, pageOf(group)]));
}

export function problems() {
  const undescribed = withDescendants(program).flatMap((command) => [
    ...(command.summary.trim() ? [] : [command.path]),
    ...[...command.arguments, ...command.options]
      .filter(({ description }) => !description.trim())
      .map(({ name }) => `${command.path} ${name}`),
  ]);
  return undescribed.map((name) => `\`${name}\` has no description. Add one.`);
}

function etcdTools() {
  const ignored = (tool) => ignoredFlags[tool].map(code).join(", ");
  return [
    "## etcd, etcdctl and etcdutl",
    "The single executable acts as one of these tools when a link with that name starts it. In any installation, the name also works as the\nfirst argument, as in `portal etcdctl version`.",
    table(
      ["Tool", "Behaviour", "Ignored options"],
      [
        [
          "`etcd`",
          "Runs `portal server` with etcd's defaults and log format. It also has `gateway` and `grpc-proxy`.",
          "See [the server flags](flags.md)",
        ],
        [
          "`etcdctl`",
          "Runs the client commands. `options` prints the help, and `version` prints the etcd version that Portal implements. The `--endpoints` before and after a command's name are combined.",
          ignored("etcdctl"),
        ],
        [
          "`etcdutl`",
          "Has only `snapshot` and `version`, and does not read `ETCDCTL_*`.",
          ignored("etcdutl"),
        ],
      ],
    ),
    table(
      ["Unsupported command", "Alternative"],
      [...unsupportedCommands].map(([name, hint]) => [code(`etcdutl ${name}`), sentence(hint)]),
    ),
  ];
}

function commandIndex(commands, page = "") {
  const link = ({ path }) =>
    `[${code(path.split(" ").at(-1))}](${page}#${path.replaceAll(" ", "-")})`;
  const rows = commands.map((command) => [
    link(command),
    [markdownOf(command.summary), command.children.map(link).join(", ")]
      .filter(Boolean)
      .join("<br>"),
  ]);
  return table(["Command", "Purpose"], rows);
}

function section(command) {
  const { path, examples } = command;
  const argumentRows = command.arguments.map(({ name, description }) => [
    code(name),
    markdownOf(description),
  ]);
  return [
    `${"#".repeat(path.split(" ").length)} ${path}`,
    fenced("text", command.usages),
    ...command.paragraphs.map(markdownOf),
    ...command.aliases.map((alias) => `Alias: ${code(alias)}.`),
    ...(path === "portal server" ? ["[Server flags](../flags.md) describes its flags."] : []),
    ...(argumentRows.length > 0 ? [table(["Argument", "Description"], argumentRows)] : []),
    ...byHeading(command.children, commandIndex),
    ...byHeading(command.options, (options) =>
      table(["Option", "Default", "Description"], options.map(optionRow)),
    ),
    ...(examples.length > 0 ? [fenced("sh", examples)] : []),
  ];
}

/** Formats the items of each help group. A single group needs no heading. */
function byHeading(items, format) {
  const headings = [...new Set(items.map(({ heading }) => heading))];
  return headings.flatMap((heading) => [
    ...(headings.length > 1 ? [`**${heading}**`] : []),
    format(items.filter((item) => item.heading === heading)),
  ]);
}

function optionRow({ name, defaultText, description, choices }) {
  const allowed = choices ? ` One of ${choices.map(code).join(", ")}.` : "";
  return [code(name), prose(withCodeSpans(defaultText)), markdownOf(description) + allowed];
}

function variableOf({ name }) {
  const [, negation, word] = /--(no-)?([\w-]+)/.exec(name);
  return `PORTAL_${word.toUpperCase().replaceAll("-", "_")}${negation ? "=false" : ""}`;
}

/** Converts help text to a sentence. The name etcd stays in lower case. */
function markdownOf(text) {
  return sentence(withCodeSpans(text)).replace(/^Etcd/, "etcd");
}

/** Marks options, variables, placeholders, URLs and paths in the home directory as code. */
function withCodeSpans(text) {
  const literal =
    /`[^`]*`|--\w[\w=-]*|\$PORT[\w<>]*|\b[A-Z]*_[A-Z\d_*]+(=\w+)?|<\w+>(\.\w+)?|(\w+:\/|~)\/\S*\w/g;
  return text.replace(literal, (found) => (found.startsWith("`") ? found : code(found)));
}

function fenced(language, lines) {
  return [`\`\`\`${language}`, ...lines, "```"].join("\n");
}
