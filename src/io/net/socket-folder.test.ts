import { existsSync, rmSync, statSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { systemNetwork } from "./network.ts";
import { socketFolder } from "./socket-folder.ts";

const deep = `/${"deep/".repeat(30)}channels`;

test("sockets of a deep directory go to the same private place after every start", async () => {
  const options = { wanted: deep, secret: String(Math.random()), nameBytes: 22 };
  expect((await socketFolder({ ...options, wanted: "/short" })).path).toBe("/short");
  const { path, ensure, close } = await socketFolder(options);
  onTestFinished(() => rmSync(path, { recursive: true, force: true }));
  expect((await socketFolder(options)).path).toBe(path);
  expect(statSync(path).mode & 0o777).toBe(0o700);
  await (await systemNetwork.listen({ path: join(path, "x".repeat(22)) }, () => {})).close();
  await close();
  expect(existsSync(path)).toBe(false);
  symlinkSync(tmpdir(), path);
  await expect(ensure()).rejects.toThrow("belongs to another user");
});

test("a socket path over the limit is rejected instead of being cut", async () => {
  const path = deep.repeat(2);
  await expect(systemNetwork.listen({ path }, () => {})).rejects.toThrow("is too long");
  await expect(systemNetwork.connect({ path })).rejects.toThrow("is too long");
});
