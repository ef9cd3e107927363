import { expect, test } from "vitest";
import { findPortProblem } from "../../shared/changes/check-ports.ts";
import { createWorker } from "../../shared/changes/worker-changes.ts";
import { keys } from "../../shared/model/keys.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";
import { PlanWorld } from "../testing/plan-world.ts";

const site = { domains: ["shop.example"] };
const noCaddy = { error: { code: "NO_CADDY", message: "install Caddy" } };
const specOf = (...domains: string[]) =>
  workerSpecSchema.parse({ name: "other", run: { shell: "x" }, site: { domains } });

/** Runs a site, with one machine for each state of its domain. */
function open(...states: object[]) {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "web", site });
  for (const [at, state] of states.entries()) {
    const addresses = [{ address: "https://shop.example", ...state }];
    world.put(keys.listener("web", `m${at}`), {
      machine: `m${at}`,
      addresses,
      revision: 0,
      busy: [],
    });
  }
  world.run();
  return world;
}

test("a missing certificate is a problem that does not fail the deployment", () => {
  expect(open({ warning: "no certificate" }).view("web")).toMatchObject({
    deployment: { state: "succeeded" },
    problems: ["https://shop.example on agent m0: no certificate"],
  });
});

test("a site needs Caddy on one machine only", () => {
  expect(open(noCaddy).view("web")?.deployment?.state).toBe("failed");
  expect(open(noCaddy, {}).view("web")).toMatchObject({ status: "running", problems: [] });
});

test("refuses another worker's domain under either scheme", async () => {
  await expect(createWorker(open().author, specOf("http://shop.example"))).rejects.toThrow(
    'is a domain of "web"',
  );
});

test("refuses names that Caddy cannot decode", () => {
  expect(findPortProblem(specOf("xn--0.example"))?.message).toContain("Punycode");
  expect(findPortProblem(specOf("xn--bcher-kva.example"))).toBeUndefined();
});
