import { expect, test } from "vitest";
import type { AuthRole } from "./auth-rows.ts";
import { PermissionCompiler } from "./user-permissions.ts";

const writerOf = (key: string): AuthRole => ({
  name: "writer",
  permissions: [{ permType: 1, key: Buffer.from(key), rangeEnd: Buffer.alloc(0) }],
});

test("users with the same role share its compiled ranges until the role changes", () => {
  const compiler = new PermissionCompiler();
  const roles = new Map([["writer", writerOf("a")]]);
  const writesOf = (name: string) => {
    const user = { name, roles: ["writer"], passwordHash: "", noPassword: true, hasOptions: true };
    return compiler.compile({}, user, roles).writes;
  };
  expect(writesOf("one")).toBe(writesOf("other"));
  roles.set("writer", writerOf("b"));
  expect(["a", "b"].map((key) => writesOf("one").hasKey(key))).toEqual([false, true]);
  roles.clear();
  expect(writesOf("one").hasKey("b")).toBe(false);
});
