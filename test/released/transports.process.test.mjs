// Checks that current clients and services interoperate with those of the first release over each
// transport. The released code is built from its commit, so the tests are skipped if the git
// history is not available.

import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { buildSync } from "esbuild";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { TestAuthority } from "../../src/store/config/testing/test-authority.ts";
import { allOf, bytesOf, EchoService, errorOf, headOf, textOf } from "../contracts/echo-service.ts";
import { patienceMs } from "./releases.mjs";

const commit = "fa5beee7460fc10a7d88db5ed185678a7be70d01";
const root = fileURLToPath(new URL("../..", import.meta.url));
const require = createRequire(import.meta.url);
const hasHistory = spawnSync("git", ["cat-file", "-e", commit], { cwd: root }).status === 0;
const names = ["Tcp", "Http", "Grpc"];

function buildReleased(folder) {
  const archive = join(folder, "sources.tar");
  const paths = ["base", "io", "rpc", "micro/transport"].map((name) => `src/${name}`);
  execFileSync("git", ["archive", "-o", archive, commit, ...paths], { cwd: root });
  execFileSync("tar", ["-xf", archive], { cwd: folder });
  const lines = names.map((name) => `export * from "./${name.toLowerCase()}-transport.ts";`);
  const outfile = join(folder, "transports.cjs");
  buildSync({
    stdin: { contents: lines.join("\n"), resolveDir: join(folder, "src/micro/transport") },
    bundle: true,
    platform: "node",
    target: "node20",
    nodePaths: [join(root, "node_modules")],
    outfile,
  });
  return require(outfile);
}

describe.skipIf(!hasHistory)("with the first release", () => {
  const versions = { current: require("portal-kv/micro") };
  let folder;
  beforeAll(() => {
    folder = mkdtempSync(join(tmpdir(), "portal-released-"));
    versions.released = buildReleased(folder);
  }, patienceMs);
  afterAll(() => rmSync(folder, { recursive: true, force: true }));

  const pairs = names.flatMap((name) => [
    [name, "released", "current"],
    [name, "current", "released"],
  ]);
  describe.each(pairs)("%s: a %s caller and a %s service", (name, caller, server) => {
    async function connect(listenOptions, dialOptions) {
      const [calling, serving] = [caller, server].map(
        (version) => new versions[version][`${name}Transport`](),
      );
      const service = new EchoService();
      const listener = await serving.listen("127.0.0.1:0", service, listenOptions);
      const connection = calling.dial(listener.address, {
        connectTimeoutMs: patienceMs,
        ...dialOptions,
      });
      onTestFinished(() => Promise.all([connection.close(), listener.close()]));
      return { service, listener, connection, calling };
    }

    test("exchange messages, headers and failures", async () => {
      const { connection } = await connect({ messageBytesMax: 2_000_000 });
      const body = Buffer.alloc(1_500_000, "abc");
      const reply = await connection.call(headOf("echo", { headers: { "x-id": "7" } }), body);
      expect([reply.headers["x-seen"], body.equals(reply.body)]).toEqual(["7", true]);
      const codeOf = async (endpoint, bytes) =>
        (await errorOf(connection.call(headOf(endpoint), Buffer.alloc(bytes)))).code;
      expect([
        await codeOf("crash", 1),
        await codeOf("nothing", 1),
        await codeOf("echo", 2_000_001),
      ]).toEqual([13, 12, 8]);
    });

    test("stream more than a window holds, both ways", async () => {
      const socket = (await connect()).connection.open(headOf("chat"));
      const sent = Array.from({ length: 150 }, (_, i) => String(i).padEnd(10_000));
      const received = allOf(socket);
      for (const text of sent) await socket.send(bytesOf(text));
      socket.end();
      expect(await received).toEqual(sent);
    });

    test("propagate a cancellation, and recognize a call that was not executed", async () => {
      const { service, listener, connection, calling } = await connect();
      const wanted = new AbortController();
      const call = errorOf(connection.call(headOf("hang"), bytesOf(""), { signal: wanted.signal }));
      await expect.poll(() => service.heads).toHaveLength(1);
      wanted.abort();
      expect((await call).code).toBe(1);
      await expect.poll(() => service.aborts).toHaveLength(1);
      await listener.close(patienceMs);
      const late = await errorOf(connection.call(headOf("echo"), bytesOf("")));
      expect(calling.wasNotExecuted(late)).toBe(true);
    });

    test("communicate over TLS", async () => {
      const authority = await TestAuthority.create("authority");
      const { cert, key } = await authority.issue("a");
      const { connection } = await connect({ tls: { cert, key } }, { tls: { ca: authority.cert } });
      expect(textOf((await connection.call(headOf("echo"), bytesOf("hi"))).body)).toBe("hi");
    });
  });
});
