// Floods a server with wrong passwords at the default bcrypt cost. Clients that are logged in must
// be served as before, and other clients must still be able to log in.
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { patienceMs } from "../../src/base/testing/patience.ts";
import { connect } from "../support/etcd-client.mjs";
import { isLong } from "../support/length.ts";
import { type Server, startPortal } from "../support/servers.mjs";
import { residentMegabytes, unqueuedNow } from "./bystander.ts";

const maxWaitMs = 5_000;
const attackMs = 2_000;

let server: Server;
let token: string;
beforeAll(async () => {
  server = await startPortal({ args: ["--log-level=error"] });
  const client = connect(server.endpoint);
  await client.call("userAdd", { name: "root", password: "right" });
  await client.call("userGrantRole", { user: "root", role: "root" });
  await client.call("authEnable");
  const login = { name: "root", password: "right" };
  ({ token } = await client.call<{ token: string }>("authenticate", login));
  client.close();
});
afterAll(() => server.stop());

async function put(value: number): Promise<number> {
  const startedMs = unqueuedNow(server.pid);
  const response = await fetch(`http://${server.endpoint}/v3/kv/put`, {
    method: "POST",
    headers: { authorization: token },
    body: JSON.stringify({ key: "YQ==", value: Buffer.from(String(value)).toString("base64") }),
  });
  await response.text();
  expect(response.status).toBe(200);
  return unqueuedNow(server.pid) - startedMs;
}

test("a flood of wrong passwords does not block authenticated clients or a valid login", async () => {
  const memoryBefore = residentMegabytes(server.pid);
  const attackers = Array.from({ length: isLong ? 5 : 2 }, () => connect(server.endpoint));
  const answers = new Map<string, number>();
  let isOver = false;
  const attacks = attackers.flatMap((client) =>
    Array.from({ length: 16 }, async () => {
      for (let i = 0; !isOver; i++) {
        const guess = { name: "root", password: `wrong ${i}` };
        const outcome = await client.call("authenticate", guess).then(
          () => "in",
          ({ details }: { details: string }) => details,
        );
        answers.set(outcome, (answers.get(outcome) ?? 0) + 1);
      }
    }),
  );
  let slowestMs = 0;
  for (let i = 0, startedMs = performance.now(); performance.now() - startedMs < attackMs; i++) {
    slowestMs = Math.max(slowestMs, await put(i));
    await sleep(50);
  }
  const honest = connect(server.endpoint);
  // Logins are queued fairly per address. This one shares the attackers' address, so it may wait.
  const login = honest.call(
    "authenticate",
    { name: "root", password: "right" },
    { timeoutMs: 4 * patienceMs },
  );
  isOver = true;
  for (const client of attackers) client.close();
  await Promise.all(attacks);
  await expect(login).resolves.toMatchObject({ token: expect.any(String) });
  honest.close();
  expect(answers.get("in")).toBeUndefined();
  expect(slowestMs).toBeLessThan(maxWaitMs);
  expect(residentMegabytes(server.pid) - memoryBefore).toBeLessThan(200);
});
