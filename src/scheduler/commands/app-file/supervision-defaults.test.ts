import { expect, test } from "vitest";
import { processSpecs } from "../../shared/model/processes.ts";
import { parseAppFile } from "./app-file.ts";

const parse = (text: string) => parseAppFile(text, "portal.yaml", "shop").spec;

test.each([
  ["", { maxDelayMs: 5_000, attempts: 60 }, "never"],
  ["restart: { attempts: 10 }", { maxDelayMs: 60_000, attempts: 10 }, undefined],
])("the restarts of a site and a schedule with the settings '%s'", (own, restart, policy) => {
  const mail = `{ run: b, schedule: "0 3 * * *", ${own} }`;
  const spec = parse(`domains: a.com\nprocesses: { web: { run: a, ${own} }, mail: ${mail} }`);
  expect(spec.restart).toMatchObject(restart);
  expect(processSpecs(spec).map((it) => it.restart.policy)).toEqual([policy]);
});

test("web without an address is checked continuously only on request", () => {
  expect(parse("processes: { web: a }").checks.ready).toBeUndefined();
  const { start, ready } = parse("processes: { web: { run: a, check: /up } }").checks;
  expect([start, ready?.probe]).toEqual([undefined, { http: "/up" }]);
});
