import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { expect, test } from "vitest";
import { Portal } from "../portal.ts";

const count = 20;
const program = `
  import { Client } from "portal-kv";
  const client = new Client({ endpoints: process.argv[1] });
  await client.put("connected", "yes");
  for (let at = 0; at < ${count}; at++) void client.put("key/" + at, "value");
  setImmediate(() => process.exit());
`;

test("a busy client sends its calls before the next callback, which may exit the process", async () => {
  await using portal = await Portal.start({ memory: true });
  const args = ["--input-type=module", "-e", program, ...portal.endpoints];
  await promisify(execFile)(process.execPath, args);
  await expect.poll(() => portal.client.count({ prefix: "key/" })).toBe(count);
});
