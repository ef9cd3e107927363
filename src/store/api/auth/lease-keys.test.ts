import { expect, test } from "vitest";
import { EtcdErrors } from "../../../wire/errors.ts";
import { checkLeasesReadable } from "./lease-keys.ts";
import { AuthWorld } from "./testing/auth-world.ts";

test("requires a current permission to read every key of every lease", async () => {
  const { auth } = new AuthWorld();
  const lessor = { keysOf: (id: bigint) => (id === 1n ? ["own"] : ["own", "other"]) };
  const check = (user: string, ids: bigint[], revision?: number) =>
    checkLeasesReadable(auth, lessor, auth.infoOf(user, revision), ids);
  await check("root", [1n, 2n]);
  await check("ada", [1n]);
  await expect(check("ada", [1n, 2n])).rejects.toMatchObject(EtcdErrors.permissionDenied);
  await expect(check("ada", [1n], 1)).rejects.toMatchObject(EtcdErrors.authOldRevision);
});

test("refuses if users or roles change while the check yields after its last key", async () => {
  const world = new AuthWorld();
  const lessor = { keysOf: () => Array<string>(5_000).fill("own") };
  const checked = checkLeasesReadable(world.auth, lessor, world.auth.infoOf("ada"), [1n]);
  world.changeOtherRole();
  await expect(checked).rejects.toMatchObject(EtcdErrors.authOldRevision);
});
