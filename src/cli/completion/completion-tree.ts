// Describes the command tree as plain data for the completion script generators.

import type { Command } from "commander";

export interface CompletionFlag {
  /** The long and short names, such as "--write-out" and "-w". */
  readonly names: readonly string[];
  readonly help: string;
  readonly takesValue: boolean;
  /** The allowed values. Empty if any value is allowed. */
  readonly values: readonly string[];
  /** True if the value is a path. */
  readonly isFile: boolean;
}

export interface CompletionNode {
  /** The full command name, such as "portal lease grant". */
  readonly path: string;
  readonly name: string;
  readonly help: string;
  readonly flags: readonly CompletionFlag[];
  readonly children: readonly CompletionNode[];
  /** Completions for the positional arguments. */
  readonly words: readonly string[];
  /** True if the positional arguments are paths. */
  readonly takesFiles: boolean;
}

const flagValues: Readonly<Record<string, readonly string[]>> = {
  "--write-out": ["simple", "json", "fields", "table"],
  "--order": ["ASCEND", "DESCEND"],
  "--sort-by": ["CREATE", "KEY", "MODIFY", "VALUE", "VERSION"],
  "--consistency": ["l", "s"],
  "--load": ["s", "m", "l", "xl"],
};

const pathFlags = new Set([
  "--cacert",
  "--cert",
  "--key",
  "--data-dir",
  "--wal-dir",
  "--snapshot",
  "--since",
  "--cwd",
  "--agent-dir",
  "--tls-cert",
  "--tls-key",
  "--tls-client-ca",
  ...["from", "dest"].flatMap((side) => [`--${side}-cacert`, `--${side}-cert`, `--${side}-key`]),
]);

export function describeTree(command: Command, parentPath = ""): CompletionNode {
  const path = parentPath === "" ? command.name() : `${parentPath} ${command.name()}`;
  const children = command.commands.map((child) => describeTree(child, path));
  const isRoot = parentPath === "";
  return {
    path,
    name: command.name(),
    help: command.summary(),
    flags: [...command.options.map(describeFlag), helpFlag],
    children,
    takesFiles: /<(?:file|dir)\b/.test(command.usage()),
    words: isRoot ? ["help"] : command.name() === "completion" ? ["bash", "zsh"] : [],
  };
}

const helpFlag: CompletionFlag = {
  names: ["--help", "-h"],
  help: "show help",
  takesValue: false,
  values: [],
  isFile: false,
};

function describeFlag(option: Command["options"][number]): CompletionFlag {
  const long = option.long ?? "";
  return {
    names: [option.long, option.short].filter((name) => typeof name === "string"),
    help: option.description.replace(/ \(default: .*\)$/, ""),
    takesValue: !option.isBoolean(),
    values: option.argChoices ?? flagValues[long] ?? [],
    isFile: pathFlags.has(long),
  };
}

/** Returns all nodes in pre-order. */
export function allNodes(root: CompletionNode): CompletionNode[] {
  return [root, ...root.children.flatMap(allNodes)];
}
