// Tests how the command line signs in with a deploy token, and how it reports a Transfer that is
// gone, too old or not the pinned one, and a token that is revoked.

import { once } from "node:events";
import { statSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { Status } from "../../../base/status.ts";
import type { CommandRun } from "../../../cli/context/command-run.ts";
import { createServer as createTransferServer } from "../../../cli/server/transfer-server.ts";
import { findTokenClient } from "../../../cli/worker/saved-login.ts";
import { PortalError } from "../../../client/index.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { LogSource } from "../../commands/monitoring/log-sources.ts";
import { readWorkerLogs } from "../../commands/monitoring/worker-logs.ts";
import { updateIdentity } from "../../commands/tokens/deploy-tokens.ts";
import { callPath, callType, heartbeatMs } from "../../commands/tokens/token-protocol.ts";
import { ClusterWatch } from "../../commands/view/cluster-watch.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { Store } from "../../shared/store/store.ts";
import { TokenWorld, textUnder } from "../testing/token-world.ts";

const world = new TokenWorld();
const { run, succeed, operate, signIn, openServer, clock, cleanups } = world;
let home: string;
let store: Store;
let token: string;

beforeAll(async () => {
  await world.open();
  ({ home, store, token } = world);
});
afterAll(() => world.close());

test("a login is saved privately, and endpoints take precedence over it", async () => {
  const env = { HOME: home };
  const path = join(home, ".config/portal/token");
  expect((await run(`login ${token.slice(0, -1)}`, env)).err).toContain("not a deploy token");
  expect(await succeed("login", env, `\ufeff${token}\r\n`)).toContain("for shop");
  if (process.platform !== "win32") expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(await succeed("worker list", env)).not.toContain("blog");
  const PORTAL_ENDPOINTS = world.portal.endpoints.join();
  expect(await succeed("worker list", { ...env, PORTAL_ENDPOINTS })).toContain("blog");
  expect(await succeed(`worker list --endpoints ${PORTAL_ENDPOINTS}`)).toContain("blog");
  await succeed("logout", env);
  expect(() => statSync(path)).toThrow();
});

test("a token may keep the quotes of cmd.exe or an environment file", async () => {
  for (const quote of `"'`)
    await succeed("worker list", { PORTAL_TOKEN: `${quote}${token}${quote}\r\n` });
});

test.each([
  [{ PORTAL_TOKEN: "" }, {}],
  [{ PORTAL_TOKEN: "truncated" }, {}],
  [{}, { user: "root" }],
  [{}, { caFile: "ca.pem" }],
])("the saved login does not replace the settings %j %j", async (variables, globals) => {
  const env = { HOME: join(home, "other"), ...variables };
  await succeed(`login ${token}`, env);
  const command = { globals, cli: { io: { env }, note: () => {} } };
  expect(await findTokenClient(command as unknown as CommandRun)).toBeUndefined();
});

test("following several logs fails when Transfer is gone", async () => {
  const server = await openServer();
  const lost = await signIn(token.replace(/@.*\//, `@${new URL(server.url).host}/`));
  await server.close();
  const sources = ["0", "1"].map(
    (slot) => ({ worker: "shop", slot, agent: "a", tail: { at: 1 } }) as LogSource,
  );
  const options = { follow: true, lines: 1, signal: AbortSignal.timeout(20_000) };
  await expect(text(readWorkerLogs(lost, sources, options))).rejects.toThrow("Cannot reach");
});

test("a Transfer that accepts connections but hangs is reported as a timeout", async () => {
  const deadline = new AbortController();
  using timeout = vi.spyOn(AbortSignal, "timeout");
  timeout.mockReturnValue(deadline.signal);
  const server = createServer((socket) => socket.on("data", () => deadline.abort()));
  cleanups.unshift(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address() as AddressInfo;
  await expect(signIn(token.replace(/:\d+\//, `:${port}/`))).rejects.toThrow(
    "no response for 10 s",
  );
});

test("an error of the store is attributed to the server", async () => {
  using read = vi.spyOn(store, "readKeys");
  read.mockRejectedValue(new PortalError(Status.UNAVAILABLE, "cannot connect to 127.0.0.1:2379"));
  expect((await run("worker list")).err).toMatch(/Transfer cannot use its store.*on the server/s);
});

test("every Transfer has the pinned certificate, and another certificate is refused", async () => {
  await signIn(token.replace(/@.*\//, `@${new URL((await openServer()).url).host}/`));
  await expect(signIn(token.slice(0, -43) + "A".repeat(43))).rejects.toThrow(
    "different certificate",
  );
});

test("only a hash is stored, and revoking a token also ends its streams", async () => {
  const created = JSON.parse(await operate("token create shop -w json"));
  expect(await textUnder(store, "s")).not.toContain(new URL(created.token).username);
  expect(await operate("token list")).toContain(created.id);
  const revoked = await signIn(created.token);
  const watch = revoked
    .watch(keys.revision("shop", 1), 1, new AbortController().signal)
    [Symbol.asyncIterator]();
  await watch.next();
  await using waiting = new ClusterWatch(revoked, systemClock, new AbortController().signal);
  await waiting.load();
  await operate(`token revoke ${created.id}`);
  await expect(revoked.read([prefixes.workers])).rejects.toThrow("revoked");
  await clock.advance(heartbeatMs);
  await expect(watch.next()).rejects.toThrow("revoked");
  await expect
    .poll(async () => {
      await clock.advance(heartbeatMs);
      return waiting.next().catch(String);
    })
    .toContain("revoked");
});

test("a Transfer of an earlier release is named as the reason for a missing console", async () => {
  const identity = await updateIdentity(store, async (current) => current as never);
  const old = createTransferServer({ cert: identity.certificate, key: identity.key });
  old.addContentTypeParser(callType, (_request, _body, done) => done(null));
  old.post(callPath, async () => '{"result":{"app":"shop"}}\n');
  const { host } = new URL(await old.listen({ host: "127.0.0.1", port: 0 }));
  cleanups.push(() => old.close());
  const env = { PORTAL_TOKEN: token.replace(/@[^/]+/, `@${host}`) };
  expect((await run("run --app shop -- true", env)).err).toContain("is too old");
});
