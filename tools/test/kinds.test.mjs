import { expect, test } from "vitest";
import { checkKind, isolationOf } from "./kinds.mjs";

const helpers = {
  "src/a/testing/world.ts": 'import { Portal } from "../../portal.ts";',
  "src/a/a.ts": 'import { spawn } from "node:child_process";',
};

test.each([
  ["a.test.ts", 'import { a } from "./testing/world.ts";', "a.member.test.ts"],
  ["a.member.test.ts", 'import { spawn } from "node:child_process";', "a.process.test.ts"],
  ["a.process.test.ts", 'import { a } from "./testing/world.ts";', undefined],
  ["a.test.ts", 'import type { Portal } from "../portal.ts";', undefined],
  ["a.test.ts", 'import { a } from "./a.ts";', undefined],
])("suggests renaming %s with %s to %s", (name, text, wanted) => {
  const [problem] = checkKind(`src/a/${name}`, (path) => helpers[path] ?? text);
  expect(problem?.message.split("call it ")[1]).toBe(wanted);
});

test("a test shares its process unless it needs its own", () => {
  expect(isolationOf("a.member.test.ts", "")).toBe("shared");
  expect(isolationOf("a.process.test.ts", "")).toBe("isolated");
  expect(isolationOf("a.test.ts", "process.memoryUsage()")).toBe("isolated");
  expect(isolationOf("a.test.ts", "vi.getTimerCount()")).toBe("isolated");
  expect(isolationOf("a.test.ts", 'vi.doMock("a")')).toBe("source");
});
