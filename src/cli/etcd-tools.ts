// Translates the command lines of etcdctl and etcdutl, whose names the executable answers to, into
// those of `portal`. Most of them are the same already.

import { OperationError } from "../base/operation-error.ts";
import { serverVersion } from "../base/versions.ts";
import { commandNameOf } from "./context/global-options.ts";
import { apiVersion } from "./context/versions.ts";
import type { CliIo } from "./terminal/cli-io.ts";

/** Either the `portal` command to run, or the whole output. */
export type Translation =
  | { readonly argv: readonly string[]; readonly env: CliIo["env"] }
  | { readonly output: string };

/**
 * The flags that tune etcd's Go client and its wait for a bbolt file's lock. Portal's client has its
 * own keepalive and limits.
 */
export const ignoredFlags = {
  etcdctl: ["--keepalive-time", "--keepalive-timeout", "--max-request-bytes", "--max-recv-bytes"],
  etcdutl: ["--timeout"],
};

/** The commands of etcdutl that work on etcd's bbolt file, with the alternative to each. */
export const unsupportedCommands: ReadonlyMap<string, string> = new Map([
  ["defrag", "Portal reclaims space as it runs; `etcdctl defrag` makes a member do so at once"],
  ["hashkv", "use `etcdctl endpoint hashkv` on a member, or `etcdutl snapshot status` on a file"],
  ["migrate", "a member converts its data directory when it starts"],
]);

/** Throws an OperationError for a command that has no equivalent. */
export function translateEtcdTool(
  tool: "etcdctl" | "etcdutl",
  words: readonly string[],
  env: CliIo["env"],
): Translation {
  const argv = withoutFlags(words, ignoredFlags[tool]);
  const command = commandNameOf(argv);
  // Scripts choose their flags by this version, so it is the version of the API and not of Portal.
  if (command === "version")
    return { output: `${tool} version: ${serverVersion}\nAPI version: ${apiVersion}\n` };
  if (tool === "etcdctl") return { argv: command === "options" ? ["--help"] : argv, env };
  if (command === "snapshot") {
    const entries = Object.entries(env).filter(([name]) => !name.startsWith("ETCDCTL_"));
    return { argv, env: Object.fromEntries(entries) };
  }
  if (["", "help", "--help", "-h"].includes(command)) return { argv: ["snapshot", "--help"], env };
  // Passing `defrag` on would act on a running member instead of a directory.
  const hint = unsupportedCommands.get(command);
  throw new OperationError(
    hint ? `Portal's etcdutl does not support ${command}` : `unknown command '${command}'`,
    hint ?? "Portal's etcdutl has the commands `snapshot` and `version`",
  );
}

/** Drops the named flags with their values. Arguments after `--` are not flags. */
function withoutFlags(words: readonly string[], names: readonly string[]): string[] {
  const kept: string[] = [];
  for (let at = 0; at < words.length; at += 1) {
    const word = words[at] as string;
    if (word === "--") return [...kept, ...words.slice(at)];
    if (names.includes(word)) at += 1;
    else if (!names.some((name) => word.startsWith(`${name}=`))) kept.push(word);
  }
  return kept;
}
