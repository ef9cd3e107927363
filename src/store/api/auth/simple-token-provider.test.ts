import { expect, test, vi } from "vitest";
import { deleteUser, disableAuth } from "../../auth/auth-changes.ts";
import type { AuthUser } from "../../auth/auth-rows.ts";
import { AuthWorld } from "./testing/auth-world.ts";

const adopted = { type: "adopted" } as const;

test.each<[string, (world: AuthWorld) => void, string[]]>([
  ["an unrelated change", (world) => world.changeOtherRole(), ["ada", "ada", "root"]],
  ["a password change", (world) => world.changePassword("ada"), ["root"]],
  ["the deletion of a user", ({ auth }) => deleteUser(auth, { name: "ada" }), ["root"]],
  ["disabling authentication", ({ auth }) => disableAuth(auth), []],
  ["the end of the TTL", ({ clock }) => clock.advance(12_000), []],
  ["an identical snapshot", ({ auth }) => auth.changed(adopted), ["ada", "ada", "root"]],
  [
    "a snapshot with another password",
    ({ auth }) => {
      auth.putUser({ ...(auth.user("ada") as AuthUser), passwordHash: "changed" });
      auth.changed(adopted);
    },
    ["root"],
  ],
  [
    "a snapshot without the user",
    ({ auth }) => {
      auth.deleteUser("ada");
      auth.changed(adopted);
    },
    ["root"],
  ],
  [
    "a snapshot with authentication disabled",
    ({ auth }) => {
      auth.setEnabled(false);
      auth.changed(adopted);
    },
    [],
  ],
])("%s revokes exactly the affected tokens", (_, change, remaining) => {
  const world = new AuthWorld();
  const holders = ["ada", "ada", "root"].map((user) => world.tokens.find(world.logIn(user)));
  change(world);
  expect(holders.flatMap((holder) => holder?.use(world.auth)?.user ?? [])).toEqual(remaining);
});

test("a password change revokes a user's remaining token after another has expired", async () => {
  const world = new AuthWorld();
  const tokens: string[] = [];
  for (let i = 0; i < 2; i++) {
    tokens.push(world.logIn("ada"));
    await world.clock.pass(6_000);
  }
  const users = () => tokens.map((token) => world.tokens.find(token)?.user);
  expect(users()).toEqual([undefined, "ada"]);
  world.changePassword("ada");
  expect(users()).toEqual([undefined, undefined]);
});

test.each<[string, (world: AuthWorld, call: { isWanted: boolean }) => void, number]>([
  ["its login is applied", (world) => world.logIn("ada"), 0],
  ["another entry has taken its index", (world) => world.appliedIndex++, 20],
  ["its call is cancelled", (_, call) => Object.assign(call, { isWanted: false }), 20],
  ["the provider closes", ({ tokens }) => tokens.close(), 0],
  ["the wait times out", () => {}, 2_900],
])("a token from an unapplied entry is held until %s", async (_, end, delayMs) => {
  const world = new AuthWorld();
  const { tokens, clock, nextToken } = world;
  expect([nextToken, "seed.0", "other"].map((one) => tokens.isUndecided(one))).toEqual([
    true,
    false,
    false,
  ]);
  const [call, decided] = [{ isWanted: true }, vi.fn()];
  void tokens.whenDecided(nextToken, { isWanted: () => call.isWanted }).then(decided);
  await clock.pass(100);
  expect(decided).not.toHaveBeenCalled();
  end(world, call);
  await clock.pass(delayMs);
  expect(decided).toHaveBeenCalled();
  tokens.close();
  expect(clock.timers).toBe(0);
});

test("a token lasts for a whole TTL after its last use", async () => {
  const world = new AuthWorld();
  const token = world.logIn("ada");
  await world.clock.pass(8_000);
  world.tokens.find(token)?.use(world.auth);
  await world.clock.pass(10_000);
  expect(world.tokens.find(token)).toBeDefined();
  await world.clock.pass(3_000);
  expect(world.tokens.find(token)).toBeUndefined();
});
