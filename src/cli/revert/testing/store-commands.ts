// Runs commands against one store, for the tests of `portal history` and `portal revert`.

import { latin1 } from "../../../base/bytes.ts";
import { type Client, op } from "../../../client/index.ts";
import { runCommandLine } from "../../cli.ts";
import type { CliIo } from "../../terminal/cli-io.ts";
import { testIo } from "../../testing/test-io.ts";

export function storeCommands(client: Client, endpoints: string) {
  const env = { PORTAL_ENDPOINTS: endpoints, PORTAL_COMMAND_TIMEOUT: "60s", NO_COLOR: "1" };
  const runWith = async (argv: string[], isTTY: boolean, more: Partial<CliIo> = {}) => {
    const { io, out, err } = testIo({ env, isTTY });
    return { code: await runCommandLine(argv, { ...io, ...more }), out: out(), err: err() };
  };
  return {
    client,
    run: (...argv: string[]) => runWith(argv, false),
    /** Runs a command on a terminal. `answer` is called while the command waits at its question. */
    ask(argv: string[], answer: () => Promise<string>, more: Partial<CliIo> = {}) {
      async function* typed() {
        yield `${await answer()}\n`;
      }
      return runWith(argv, true, { stdin: Object.assign(typed(), { isTTY: true }), ...more });
    },
    /** Returns the keys and values under a prefix as latin1 strings. */
    async contents(prefix = ""): Promise<Record<string, string>> {
      const { kvs } = await client.getAll({ prefix });
      return Object.fromEntries(kvs.map(({ key, value }) => [latin1(key), latin1(value)]));
    },
    /** Writes the entries in transactions of 100, and resolves to the last revision. */
    async putAll(entries: Record<string, string>): Promise<number> {
      const puts = Object.entries(entries).map(([key, value]) =>
        op.put(Buffer.from(key, "latin1"), Buffer.from(value, "latin1")),
      );
      let revision = 0;
      while (puts.length > 0) {
        const txn = client.txn().do(...puts.splice(0, 100));
        revision = (await txn.commit()).revision;
      }
      return revision;
    },
    /** Discards all history, and resolves to the revision of the compaction. */
    async compact(): Promise<number> {
      const { revision } = await client.put("~compacted", "");
      await client.kv.compact(revision, { physical: true });
      return revision;
    },
  };
}

export function numberedKeys(prefix: string, count: number): Record<string, string> {
  return Object.fromEntries(
    Array.from({ length: count }, (_, at) => [`${prefix}${1_000 + at}`, `value ${at}`]),
  );
}

/** Returns the arguments of the command that a revert has printed for its own undo. */
export function undoCommand(output: string): string[] {
  return /^To undo this: portal (.*)$/m.exec(output)?.[1]?.split(" ") ?? [];
}
