import { once } from "node:events";
import { connect } from "node:net";
import { connect as connectTls } from "node:tls";
import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import type { HostPort } from "../../base/text/address.ts";
import { Client } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import { Portal } from "../../portal.ts";
import {
  createToken,
  type DeployToken,
  parseToken,
} from "../../scheduler/commands/tokens/deploy-tokens.ts";
import { TokenClient } from "../../scheduler/commands/tokens/token-client.ts";
import type { Author } from "../../scheduler/shared/changes/worker-changes.ts";
import { keys, prefixes } from "../../scheduler/shared/model/keys.ts";
import { ClientStore } from "../../scheduler/shared/store/client-store.ts";
import { openDeployServer } from "./deploy-server.ts";

test("a flood of connections displaces slow strangers, but not a token's calls", async () => {
  await using portal = await Portal.start({ memory: true });
  await using direct = new Client({ endpoints: portal.endpoints });
  const store = new ClientStore(direct);
  const dependencies = { store, clock: systemClock, log: silentLogger };
  const server = await openDeployServer(
    { host: "127.0.0.1", port: 0, maxUnverified: 4 },
    dependencies,
  );
  onTestFinished(() => server.close());
  const created = await createToken({ store, by: "", now: Date.now } as unknown as Author, "shop");
  const token = parseToken(created.token) as DeployToken;
  using client = new TokenClient(token);
  const remote = (await client.signIn()).store;
  const { revision } = await store.commit([], []);
  const watch = remote
    .watch(prefixes.workers, revision, new AbortController().signal)
    [Symbol.asyncIterator]();
  const change = () =>
    store.commit([], [{ put: keys.worker("shop"), value: "{}" }]).then(() => watch.next());
  await change();

  const address = token.addresses[0] as HostPort;
  const slowHandshake = connect(address).on("error", () => {});
  slowHandshake.write(Buffer.from([0x16, 3, 1]));
  const slowBody = connectTls({ ...address, rejectUnauthorized: false }).on("error", () => {});
  slowBody.write(
    "POST /other HTTP/1.1\r\nhost: a\r\ncontent-type: application/json\r\ncontent-length: 9\r\n\r\n{",
  );
  await once(slowBody, "secureConnect");
  const closed = [slowHandshake, slowBody].map(
    (socket) => new Promise((done) => socket.resume().on("close", done)),
  );
  for (let count = 0; count < 10; count++) {
    const idle = connect(address).on("error", () => {});
    onTestFinished(() => void idle.destroy());
    await once(idle, "connect");
  }
  await Promise.all(closed);
  expect((await change()).value).toHaveLength(1);
  using other = new TokenClient(token);
  expect((await other.signIn()).store.app).toBe("shop");
});
