import { expect, test } from "vitest";
import { Portal } from "../portal.ts";

test("userAdd without its second argument shows the right call, but not the password", async () => {
  await using portal = await Portal.start({ memory: true });
  const { auth } = portal.client;
  for (const [name, user] of [[{ name: "a", password: "4711" }], ["a"], ["a", null], ["a", 4711]]) {
    const failure = await auth.userAdd(name as never, user as never).catch(String);
    expect(failure).toContain("userAdd(name, { password })");
    expect(failure).not.toContain("4711");
  }
  expect((await auth.userList()).users).toEqual([]);
});
