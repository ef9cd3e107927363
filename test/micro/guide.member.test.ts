// Runs the JavaScript blocks of each toolkit page as one program, and checks the output that the
// page documents.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { formatWithOptions } from "node:util";
import { expect, test } from "vitest";
import * as zod from "zod";
import * as groupcache from "../../src/groupcache/index.ts";
import * as portalKv from "../../src/index.ts";
import * as micro from "../../src/micro/index.ts";

const docs = fileURLToPath(new URL("../../docs/libraries", import.meta.url));

test.each(["toolkit.md", "events.md", "cache.md"])(
  "the examples in %s print the documented output",
  async (name) => {
    await using portal = await portalKv.Portal.start({ memory: true });
    const { endpoints } = portal;
    class Client extends portalKv.Client {
      constructor() {
        super({ endpoints });
      }
    }
    const modules: Readonly<Record<string, object>> = {
      "portal-kv": { ...portalKv, Client },
      "portal-kv/micro": micro,
      "portal-kv/groupcache": groupcache,
      zod,
    };
    const lines: string[] = [];
    const log = (...args: unknown[]) => lines.push(formatWithOptions({ colors: false }, ...args));
    const text = readFileSync(join(docs, name), "utf8");
    const code = [...text.matchAll(/^```js\n(.*?)^```$/gms)].map(([, block]) => block).join("\n");
    const program = code.replace(/^import (.*) from (".*");$/gm, "const $1 = modules[$2];");
    const AsyncFunction = (async () => {}).constructor as FunctionConstructor;
    const run = new AsyncFunction("modules", "console", program) as (
      ...values: unknown[]
    ) => Promise<void>;
    await run(modules, { log });
    expect(lines).toEqual([...code.matchAll(/\/\/ -> (.*)$/gm)].map((match) => match[1]));
  },
);
