import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brotliDecompressSync } from "node:zlib";
import { expect, onTestFinished, test, vi } from "vitest";
import { freePorts } from "../../../test/support/free-ports.mjs";
import { systemNetwork } from "../../io/net/network.ts";
import { Portal } from "../../portal.ts";

const released = new URL("../../../test/released/1/data/plain/member/db.br", import.meta.url);

function makeFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), "portal-addresses-"));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

test("binds the client port only once", async () => {
  const [port] = await freePorts(1);
  const listen = vi.spyOn(systemNetwork, "listen");
  onTestFinished(() => listen.mockRestore());
  const flags = { "listen-client-urls": `http://127.0.0.1:${port}` };
  await (await Portal.start({ dataDir: makeFolder(), flags })).close();
  expect(
    listen.mock.calls.filter(([address]) => "port" in address && address.port === port),
  ).toHaveLength(1);
});

test.each([
  ["listen-client-urls", "http"],
  ["listen-metrics-urls", "http"],
  ["listen-native-urls", "tcp"],
])("does not convert old data if the address in --%s is in use", async (flag, scheme) => {
  const dataDir = makeFolder();
  mkdirSync(join(dataDir, "member"));
  writeFileSync(join(dataDir, "member/db"), brotliDecompressSync(readFileSync(released)));
  const files = () =>
    readdirSync(dataDir, { recursive: true, encoding: "utf8" }).map((name) => [
      name,
      statSync(join(dataDir, name)).ino,
    ]);
  const before = files();
  await using other = await Portal.start({ memory: true });
  const flags = { [flag]: `${scheme}://${other.endpoints[0]?.replace("http://", "")}` };
  await expect(Portal.start({ dataDir, flags })).rejects.toThrow("in use");
  expect(files()).toEqual(before);
});
