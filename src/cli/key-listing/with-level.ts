// The parts that `portal ls` and `portal du` share: their arguments, their walk and its caveats.

import { equalBytes } from "../../base/bytes.ts";
import { UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { nodeTls } from "../../io/node-modules.ts";
import { keyText } from "../../operations/key-files/key-text.ts";
import { KeyWalk } from "../../operations/key-listing/key-walk.ts";
import type { CommandRun } from "../context/command-run.ts";
import { hexBytes } from "../output/view.ts";
import { parseKeyText } from "../text/parse-key-text.ts";

export interface LevelFlags {
  readonly separator: string;
}

export interface Level {
  readonly client: Client;
  readonly walk: KeyWalk;
  readonly separator: Uint8Array;
}

/** Calls `print`, which resolves to the key of the first entry that it printed, if any. */
export async function withLevel(
  run: CommandRun,
  args: readonly string[],
  flags: LevelFlags,
  print: (level: Level) => Promise<Uint8Array | undefined>,
): Promise<void> {
  if (args.length > 1) {
    throw new UsageError("expected at most one prefix", "quote a prefix that contains spaces");
  }
  const prefix = parseKeyText("prefix", args[0] ?? "");
  const separator = parseKeyText("separator", flags.separator);
  if (separator.length === 0) {
    throw new UsageError("the separator is empty", "pass one, such as --separator :");
  }
  await run.withClient(async (client) => {
    const user = await userOf(run, client);
    const walk = new KeyWalk({ prefix, user, ...run.callOptions }, client);
    const first = await print({ client, walk, separator });
    if (run.isJson) return;
    const { cli } = run;
    if (walk.isRestricted) cli.note("Only the keys that you may read are included.");
    if (!walk.isConsistent) {
      cli.note(
        `The store was compacted meanwhile, so the last keys are from revision ${walk.revision}.`,
      );
    }
    if (first && equalBytes(first, Buffer.concat([prefix, separator]))) {
      cli.note(`End the prefix with "${keyText(separator)}" to look inside ${keyText(first)}`);
    }
  });
}

/** Formats a key as one line of text, which both commands accept as a prefix. */
export function formatKey(run: CommandRun, key: Uint8Array): string {
  return run.globals.hex ? hexBytes(key) : keyText(key);
}

/** Returns the JSON fields that describe a finished walk. */
export function walkJson(run: CommandRun, walk: KeyWalk) {
  const { prefix, revision, isConsistent, isRestricted } = walk;
  return { prefix: formatKey(run, prefix), revision, isConsistent, isRestricted };
}

/** Returns the name of the client's user, which etcd's API has no call for. */
async function userOf({ globals }: CommandRun, client: Client): Promise<string | undefined> {
  if (globals.token !== undefined) return userOfToken(globals.token);
  if (globals.user !== undefined || !client.tls?.cert) return globals.user;
  const { X509Certificate } = await import("node:crypto");
  // In Node 20, `toLegacyObject` leaves node:tls incomplete if it is the first to load that module.
  nodeTls();
  const { subject } = new X509Certificate(String(client.tls.cert)).toLegacyObject();
  return [subject?.CN].flat().at(-1);
}

function userOfToken(token: string): string | undefined {
  try {
    const { username } = JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString());
    return typeof username === "string" ? username : undefined;
  } catch {
    // Only a JWT names its user.
    return undefined;
  }
}
