// Tests the walk of a level against a model, and through failures of its streams.

import { expect, test } from "vitest";
import { latin1, latin1Bytes } from "../../base/bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Client, op } from "../../client/index.ts";
import { describeStores } from "../../client/testing/test-stores.ts";
import { KeyWalk } from "./key-walk.ts";
import { measureLevel } from "./measure-level.ts";
import { walkLevel } from "./walk-level.ts";

const slash = Buffer.from("/");
const numbered = (prefix: string, length: number) => Array.from({ length }, (_, at) => prefix + at);
const walkOf = (client: Client, prefix = "") =>
  new KeyWalk({ prefix: latin1Bytes(prefix) }, client);

async function list(walk: KeyWalk, separator = "/"): Promise<string[]> {
  const names: string[] = [];
  for await (const batch of walkLevel(walk, { separator: latin1Bytes(separator) })) {
    names.push(...batch.map(({ key }) => latin1(key)));
  }
  return names;
}

describeStores("walk-level/", (store) => {
  async function put(keys: readonly string[]) {
    for (let at = 0; at < keys.length; at += 128) {
      const puts = keys.slice(at, at + 128).map((key) => op.put(latin1Bytes(key), "v"));
      await store.client
        .txn()
        .do(...puts)
        .commit();
    }
  }

  /** Returns a client that calls `onChunk` before it receives each chunk of a stream. */
  const observed = (onChunk: (keys: number, index: number) => unknown) =>
    store.connect(({ kv }) => ({
      kv: {
        rangeStream(request, options) {
          const stream = kv.rangeStream(request, options);
          const chunks = { [Symbol.asyncIterator]: stream[Symbol.asyncIterator].bind(stream) };
          stream[Symbol.asyncIterator] = async function* () {
            let index = 0;
            for await (const chunk of chunks) {
              await onChunk(chunk.rangeResponse?.kvs.length ?? 0, index++);
              yield chunk;
            }
          };
          return stream;
        },
      },
    }));

  test.each(["/", "\xff", "\0", "//"])(
    "matches a model with the separator %j",
    async (separator) => {
      const extend = (keys: string[]) =>
        keys.flatMap((key) => [..."\0/a\xff"].map((byte) => key + byte));
      const prefixes = ["", ...extend(["", ...extend([""])])];
      const short = extend(["", ...extend(prefixes)]);
      const keys = [...short, ...numbered("\xff\xff", 200), ...numbered("a//", 200)].sort();
      await put(keys);
      const withoutStreams = observed(() => {
        throw new StatusError(Status.UNIMPLEMENTED, "unknown method");
      });
      for (const prefix of prefixes) {
        const atName = prefix === "" || prefix.endsWith(separator);
        const name = atName ? `(${separator}|(?!${separator}))` : "";
        const folder = new RegExp(`^${prefix}${name}.*?${separator}`);
        const below = keys.filter((key) => key.startsWith(prefix));
        const expected = [...new Set(below.map((key) => folder.exec(key)?.[0] ?? key))];
        expect(await list(walkOf(store.client, prefix), separator)).toEqual(expected);
        expect(await list(walkOf(withoutStreams, prefix), separator)).toEqual(expected);
      }
    },
  );

  test("reads only the start of a large folder", async () => {
    await put([...numbered("a/", 1_000), "a0", ...numbered("b/", 1_000)]);
    let read = 0;
    expect(await list(walkOf(observed((keys) => (read += keys))))).toEqual(["a/", "a0", "b/"]);
    expect(read).toBeLessThan(200);
  });

  test.each([
    [false, ["a/", "deleted"]],
    [true, ["a/", "new"]],
  ])("sees later writes only after a compaction (%s)", async (compacts, expected) => {
    await put([...numbered("a/", 200), "deleted"]);
    let chunks = 0;
    const client = observed(async () => {
      if (chunks++ > 0) return;
      await store.client.delete("deleted");
      const { revision } = await store.client.put("new", "");
      if (compacts) await store.client.kv.compact(revision);
    });
    const walk = walkOf(client);
    expect(await list(walk)).toEqual(expected);
    expect(walk.isConsistent).toBe(!compacts);
  });

  test.each(["UNAVAILABLE", "DEADLINE_EXCEEDED", "RESOURCE_EXHAUSTED"] as const)(
    "counts each key once if streams fail with %s, and gives up without progress",
    async (code) => {
      await put(["a", "b", ...numbered("c/", 10), ...numbered("d/", 100)]);
      const failingAt = (failing: number) =>
        observed((_, index) => {
          if (index === failing) throw new StatusError(Status[code], "injected");
        });
      expect(
        await measureLevel(walkOf(failingAt(1)), { separator: slash, limit: 2 }),
      ).toMatchObject({
        entries: [
          { keys: 100, bytes: 490 },
          { keys: 10, bytes: 40 },
        ],
        others: { entries: 2, keys: 2, bytes: 4 },
        total: { keys: 112, bytes: 534 },
      });
      await expect(list(walkOf(failingAt(0)))).rejects.toThrow("injected");
    },
  );
});
