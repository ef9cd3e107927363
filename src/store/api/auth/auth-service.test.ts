import { expect, test, vi } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { CallContext } from "../../../rpc/grpc/server-types.ts";
import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import { addUser } from "../../auth/auth-changes.ts";
import { AuthService } from "./auth-service.ts";
import { AuthWorld, callWith } from "./testing/auth-world.ts";

/** Returns a service for which the hash of a password is the password itself. */
function setUp() {
  const world = new AuthWorld();
  const replica = {
    auth: world.auth,
    header: vi.fn(),
    readIndexAsync: vi.fn(),
    canReadNow: () => false,
    appliedIndex: 0,
    fullDisk: undefined,
    proposeAsync: vi.fn(async () => Buffer.alloc(0)),
  };
  const passwords = {
    hash: vi.fn(async (password: string) => password),
    isMatch: vi.fn(async (password: string, hash: string) => password === hash),
  };
  const tokens = { newSeed: () => "", issue: async (user: string) => `token of ${user}` };
  const log = { warn: vi.fn() };
  const dependencies = { replica, passwords, tokens, callers: world.callers, log };
  const service = new AuthService({ bcryptCost: 4 }, { ...dependencies, clock: new ManualClock() });
  const logIn = (name: string, password: string) =>
    service.authenticate({ name, password }, callWith() as CallContext);
  return { world, replica, passwords, log, service, logIn };
}

test("a login fails if the password changes while it is being verified", async () => {
  const { world, passwords, logIn } = setUp();
  passwords.isMatch.mockImplementationOnce(async () => {
    world.changePassword("ada");
    return true;
  });
  await expect(logIn("ada", "secret")).rejects.toMatchObject(EtcdErrors.authFailed);
  expect(await logIn("ada", "changed")).toMatchObject({ token: "token of ada" });
});

test("a login gives up if users or roles keep changing", async () => {
  const { world, passwords, logIn } = setUp();
  passwords.isMatch.mockImplementation(async () => {
    world.changeOtherRole();
    return true;
  });
  await expect(logIn("ada", "secret")).rejects.toMatchObject(EtcdErrors.authOldRevision);
  expect(passwords.isMatch).toHaveBeenCalledTimes(10);
});

test("a lagging member catches up before it verifies a password", async () => {
  const { world, replica, logIn } = setUp();
  replica.readIndexAsync.mockImplementation(async () => world.changePassword("ada"));
  await expect(logIn("ada", "secret")).rejects.toMatchObject(EtcdErrors.authFailed);
});

test("the empty password admits neither an unknown user nor a user without a password", async () => {
  const { world, replica, logIn } = setUp();
  addUser(world.auth, {
    name: "bob",
    password: "",
    hashedPassword: "",
    options: { noPassword: true },
  });
  await expect(logIn("eve", "")).rejects.toMatchObject(EtcdErrors.authFailed);
  await expect(logIn("bob", "")).rejects.toThrow("no password user");
  expect(replica.proposeAsync).not.toHaveBeenCalled();
});

test("an invalid token is refused before a password is hashed or the status is read", async () => {
  const { service, passwords } = setUp();
  const call = callWith("unknown") as CallContext;
  const request = { name: "ada", password: "new", hashedPassword: "" };
  await expect(service.userChangePassword(request, call)).rejects.toMatchObject(
    EtcdErrors.invalidAuthToken,
  );
  await expect(service.authStatus({}, call)).rejects.toMatchObject(EtcdErrors.invalidAuthToken);
  expect(passwords.hash).not.toHaveBeenCalled();
});

test("a wrong password is logged, but a login that was cancelled before its check is not", async () => {
  const { passwords, log, logIn } = setUp();
  passwords.isMatch.mockRejectedValueOnce(toStatusError(EtcdErrors.canceled));
  await expect(logIn("ada", "secret")).rejects.toMatchObject(EtcdErrors.canceled);
  expect(log.warn).not.toHaveBeenCalled();
  await expect(logIn("ada", "wrong")).rejects.toMatchObject(EtcdErrors.authFailed);
  expect(log.warn).toHaveBeenCalledOnce();
});
