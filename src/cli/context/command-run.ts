// The infrastructure shared by all commands: I/O, global options, client creation, printing and
// command declaration.

import { Argument, type Command } from "commander";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import type { Client, ClientDependencies, ClientOptions } from "../../client/client.ts";
import type { Screen } from "../output/plain-table.ts";
import { createPrinter, type Printer } from "../output/printer.ts";
import type { Output, View } from "../output/view.ts";
import {
  type CliIo,
  type Colors,
  colorsFor,
  type OutputStream,
  readLines,
  writeOut,
} from "../terminal/cli-io.ts";
import { withAdminLogin } from "./admin-login.ts";
import { addGlobalFlags, type GlobalOptions, resolveGlobalOptions } from "./global-options.ts";
import { spellCommands } from "./tool-name.ts";

export class Cli {
  readonly io: CliIo;
  /** The command-line arguments, without the program name. */
  readonly argv: readonly string[];

  constructor(io: CliIo, argv: readonly string[]) {
    this.io = io;
    this.argv = argv;
  }

  /** The command that invokes this program, for use in messages. */
  get name(): string {
    return this.io.tool?.() ?? "portal";
  }

  /** Replaces "portal" with `name` in the commands that a help text or hint quotes. */
  spell(text: string): string {
    return spellCommands(text, this.name);
  }

  /** Writes to standard output. Control characters are escaped in a string, but not in bytes. */
  print(output: Output): Promise<void> {
    if (output.length === 0) return Promise.resolve();
    const { stdout } = this.io;
    return writeOut(stdout, typeof output === "string" ? this.#escape(output, stdout) : output);
  }

  /** Writes a line to standard error, with its control characters escaped. */
  note(line: string): void {
    this.io.stderr.write(`${this.#escape(line, this.io.stderr)}\n`);
  }

  colors(stream: OutputStream): Colors {
    return colorsFor(stream, this.io.env);
  }

  #escape(text: string, stream: OutputStream): string {
    const keepsColors = text.includes("\x1b") && this.colors(stream).isColorSupported;
    return escapeControls(text, { keepsColors });
  }
}

/** The TLS settings and credentials for a cluster. */
export type Access = Pick<
  GlobalOptions,
  | "caFile"
  | "certFile"
  | "keyFile"
  | "insecureSkipTlsVerify"
  | "requiresTls"
  | "user"
  | "password"
  | "token"
  | "flagNames"
>;

/** The context of one invocation of a client command. */
export class CommandRun {
  readonly cli: Cli;
  readonly globals: GlobalOptions;
  readonly #printer: Printer;

  constructor(cli: Cli, globals: GlobalOptions, printer: Printer) {
    this.cli = cli;
    this.globals = globals;
    this.#printer = printer;
  }

  static async of(cli: Cli, command: Command): Promise<CommandRun> {
    const levels: Record<string, unknown>[] = [];
    for (let level: Command | null = command; level; level = level.parent) {
      levels.unshift(level.opts());
    }
    // Unlike `portal`, etcdctl combines the endpoints before and after a command's name.
    const endpoints = levels.flatMap((level) => (level.endpoints as string[] | undefined) ?? []);
    if (cli.io.isEtcdTool && endpoints.length > 0) levels.push({ endpoints });
    const globals = await withAdminLogin(resolveGlobalOptions(levels, cli.io.env));
    // `kubectl exec -it` gives etcdctl a terminal even in a pipe.
    const isForPerson = cli.io.stdout.isTTY === true && !cli.io.isEtcdTool;
    const style = { hex: globals.hex, colors: cli.colors(cli.io.stdout), isForPerson };
    const printer = await createPrinter(globals.writeOut, style);
    if (globals.discovery === undefined) return new CommandRun(cli, globals, printer);
    const { discoverEndpoints } = await import("./discover-endpoints.ts");
    const found = await discoverEndpoints(globals.discovery, (line) => cli.note(line));
    const endpointsError = found.endpoints ? undefined : globals.endpointsError;
    return new CommandRun(cli, { ...globals, ...found, endpointsError }, printer);
  }

  /**
   * Returns a copy of this context for another cluster, with its own credentials and certificates.
   */
  forCluster(endpoints: readonly string[], access: Access): CommandRun {
    const { globals } = this;
    const { serverName, endpointsError }: Partial<GlobalOptions> =
      endpoints === globals.endpoints ? globals : {};
    const own = { endpoints, serverName, endpointsError };
    return new CommandRun(this.cli, { ...globals, ...access, ...own }, this.#printer);
  }

  /** Options for a short call, which is limited by --command-timeout. */
  get callOptions(): { readonly timeoutMs: number } {
    return { timeoutMs: this.globals.commandTimeoutMs };
  }

  /** Options for a call that may take long. It has a timeout only if the user set one. */
  get longCallOptions(): { readonly timeoutMs: number } {
    return { timeoutMs: this.globals.hasCommandTimeout ? this.globals.commandTimeoutMs : 0 };
  }

  get isJson(): boolean {
    return this.globals.writeOut === "json";
  }

  /** The colours and width of standard output, and the time from which tables compute ages. */
  get screen(): Screen {
    const { stdout } = this.cli.io;
    return { colors: this.cli.colors(stdout), width: stdout.columns, now: Date.now() };
  }

  /** Prints a result in the selected output format. */
  print(view: View): Promise<void> {
    const output = this.#printer(view);
    // The JSON of a view must match etcdctl's byte for byte.
    return this.cli.print(this.isJson ? Buffer.from(output) : output);
  }

  printJson(value: unknown): Promise<void> {
    return this.printJsonText(JSON.stringify(value));
  }

  /** Like `printJson`, for a value that is already serialized on one line. */
  printJsonText(json: string): Promise<void> {
    const text = `${json}\n`;
    return this.cli.print(this.cli.io.stdout.isTTY ? text : Buffer.from(text));
  }

  /** Prints a line, unless the output is JSON. */
  async printText(line: string): Promise<void> {
    if (!this.isJson) await this.cli.print(`${line}\n`);
  }

  /**
   * Creates a client for `endpoints`, calls `use` and closes the client. A failed call is rethrown
   * as an OperationError with a hint.
   */
  async withClient<Result>(
    use: (client: Client) => Promise<Result>,
    endpoints: readonly string[] = this.globals.endpoints,
    dependencies: ClientDependencies = {},
  ): Promise<Result> {
    if (this.globals.endpointsError) throw this.globals.endpointsError;
    const [{ Client }, options] = await Promise.all([
      import("../../client/client.ts"),
      this.#clientOptions(endpoints),
    ]);
    if (this.globals.debug) this.cli.note(`debug: connecting to ${endpoints.join(", ")}`);
    let client: Client | undefined;
    try {
      client = new Client(
        { ...options, holdsProcess: true },
        { userAgent: "portal-cli", ...dependencies },
      );
      return await use(client);
    } catch (error) {
      const { explainFailure } = await import("./explain-failure.ts");
      throw await explainFailure(error, this.globals, endpoints, client);
    } finally {
      await client?.close();
    }
  }

  /** Like `withClient`, but prints the view that `use` returns. */
  printResult(use: (client: Client) => Promise<View>): Promise<void> {
    return this.withClient(async (client) => this.print(await use(client)));
  }

  async #clientOptions(endpoints: readonly string[]): Promise<ClientOptions> {
    const { globals } = this;
    const { loadTls } = await import("./tls-files.ts");
    const tls = await loadTls(globals, endpoints);
    const auth = await this.#credentials();
    return {
      endpoints,
      connectTimeoutMs: globals.dialTimeoutMs,
      timeoutMs: globals.commandTimeoutMs,
      // A user is waiting, so retry only briefly before reporting the error.
      retry: { attempts: 4, minDelayMs: 50, maxDelayMs: 400 },
      ...(tls && { tls }),
      ...(auth && { auth }),
    };
  }

  async #credentials(): Promise<ClientOptions["auth"]> {
    const { user: name, password, token } = this.globals;
    if (token !== undefined) return { token };
    if (name === undefined) return undefined;
    if (password !== undefined) return { name, password };
    const { askPassword } = await import("../terminal/ask-password.ts");
    return { name, password: await askPassword(this.cli.io) };
  }
}

/** Runs a command with its positional arguments and flags. */
export type CommandAction<Options> = (
  run: CommandRun,
  words: string[],
  options: Options,
) => Promise<void>;

/** The declaration of a client command. */
export interface CommandSpec {
  /**
   * The usage line for the help, such as "get <key> [range-end]". The action validates the
   * arguments itself.
   */
  readonly usage: string;
  /** A description of each argument in `usage`, keyed by its name without brackets and dots. */
  readonly arguments?: Readonly<Record<string, string>>;
  readonly summary: string;
  /** Complete command lines to show under "Examples:". */
  readonly examples: readonly string[];
  readonly details?: string;
  readonly aliases?: readonly string[];
}

/**
 * A command's action, or a function that loads it when the command runs. Help and completion then
 * do not load the action's modules.
 */
type ActionSource<Options> =
  | { readonly action: CommandAction<Options> }
  | { readonly load: () => Promise<CommandAction<Options>> };

/** Adds a client command to `parent`. */
export function clientCommand<Options>(
  cli: Cli,
  parent: Command,
  spec: CommandSpec & ActionSource<Options>,
): Command {
  const [name = "", ...words] = spec.usage.split(" ");
  const command = parent
    .command(name)
    .summary(spec.summary)
    .description([spec.summary, spec.details].filter(Boolean).join("\n\n"))
    .usage(["[options]", ...words].join(" "))
    .argument("[words...]")
    .helpCommand(false)
    .enablePositionalOptions()
    .addHelpText("after", helpFooter(cli, spec.examples));
  if (spec.aliases) command.aliases(spec.aliases);
  addGlobalFlags(command, { hidden: true });
  describeArguments(command, spec.arguments);
  command.action(async (args: string[], options: Options) => {
    const run = await CommandRun.of(cli, command);
    const action = "action" in spec ? spec.action : await spec.load();
    await action(run, args, options);
  });
  return command;
}

/** Makes the help list these arguments instead of the variadic one that commander parses. */
export function describeArguments(
  command: Command,
  descriptions: CommandSpec["arguments"] = {},
): Command {
  const visibleArguments = () =>
    Object.entries(descriptions).map(([name, text]) => new Argument(name, text));
  return command.configureHelp({ ...command.configureHelp(), visibleArguments });
}

/** Adds a command that only groups subcommands, such as `lease`. */
export function commandGroup(
  cli: Cli,
  parent: Command,
  spec: Omit<CommandSpec, "usage" | "arguments"> & { readonly name: string },
): Command {
  const group = parent
    .command(spec.name)
    .summary(spec.summary)
    .description(spec.summary)
    .usage("<command>")
    .enablePositionalOptions()
    .helpCommand(false)
    .addHelpText("after", helpFooter(cli, spec.examples));
  return addGlobalFlags(group, { hidden: true });
}

/** Returns a command's only argument. Throws a UsageError if it has none or several. */
export function singleArgument(args: readonly string[], message: string, hint?: string): string {
  const [word] = args;
  if (word === undefined || args.length !== 1) throw new UsageError(message, hint);
  return word;
}

function helpFooter(cli: Cli, examples: readonly string[]): string {
  const { bold, dim } = cli.colors(cli.io.stdout);
  const lines = examples.map((example) => `  $ ${example}`);
  return [
    "",
    bold(examples.length === 1 ? "Example:" : "Examples:"),
    ...lines,
    "",
    dim("See `portal --help` for global options such as --endpoints and --write-out."),
  ].join("\n");
}

/**
 * Asks for confirmation on a terminal, and throws an OperationError unless the user agrees. Scripts
 * are not prompted. The command must have `skipFlag`.
 */
export async function confirm(cli: Cli, skipFlag = "--yes"): Promise<void> {
  const { stdin, stderr } = cli.io;
  if (!stdin.isTTY || !stderr.isTTY) return;
  stderr.write("Continue? [y/N] ");
  for await (const answer of readLines(stdin)) {
    if (/^y(es)?$/i.test(answer.trim())) return;
    break;
  }
  throw new OperationError("nothing was changed", `pass ${skipFlag} to skip the confirmation`);
}

/** Returns the endpoints in --endpoints, or those of every member with --cluster. */
export async function chosenEndpoints(
  run: CommandRun,
  flags: { readonly cluster?: boolean },
): Promise<readonly string[]> {
  if (!flags.cluster) return run.globals.endpoints;
  return run.withClient(async (client) => {
    const { members } = await client.cluster.memberList(run.callOptions);
    return members.flatMap((member) => member.clientUrls);
  });
}
