import { mkdtemp, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { connectS3 } from "./s3-client.ts";
import { MockS3 } from "./testing/mock-s3.ts";

async function credentialsFrom(command: string, credentialsTimeoutMs: number): Promise<unknown> {
  const folder = await mkdtemp(join(tmpdir(), "s3-client-"));
  const mock = await MockS3.start(folder);
  onTestFinished(() => rm(folder, { recursive: true }).finally(() => mock.close()));
  vi.stubEnv("AWS_ACCESS_KEY_ID", undefined).stubEnv("AWS_SECRET_ACCESS_KEY", undefined);
  await writeFile(join(folder, "config"), `[default]\ncredential_process = ${command}`);
  const options = { stallTimeoutMs: 1_000, clockOffsetMs: 0, region: undefined };
  return (await connectS3({ ...options, credentialsTimeoutMs })).client.config.credentials();
}

test("a credential_process provides the keys", async () => {
  const keys = JSON.stringify({ Version: 1, AccessKeyId: "id", SecretAccessKey: "secret" });
  expect(await credentialsFrom(`echo '${keys}'`, 10_000)).toMatchObject({ accessKeyId: "id" });
});

test("a credential_process that hangs is stopped", async () => {
  await expect(credentialsFrom("exec sleep 100", 20)).rejects.toThrow("Could not load");
});
