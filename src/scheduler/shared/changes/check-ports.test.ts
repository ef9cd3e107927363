// biome-ignore-all lint/suspicious/noTemplateCurlyInString: the agent replaces these placeholders.

import { expect, test } from "vitest";
import { createRequestSchema } from "../../commands/api/worker-requests.ts";
import { specOfRequest } from "../../commands/workers/spec-of-request.ts";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import { check } from "../model/check.ts";
import { updateSchema } from "../model/supervision.ts";
import { createWorker, stopWorker } from "./worker-changes.ts";

function parse(fields: object) {
  const request = { name: "web", run: { command: ["web"] }, ...fields };
  return specOfRequest(check(createRequestSchema, request, "The worker"));
}

const ready = (probe: object) => ({ checks: { ready: { probe } } });
const expose = { port: 8080 };

test.each<[object, string]>([
  [{ ports: ["a", "a"] }, "ports: repeats a name"],
  [{ ports: ["HTTP"] }, "ports.0: use up to 32 lowercase"],
  [{ expose: { port: 0 } }, "expose.port: must be at least 1"],
  [{ expose: { port: 80, host: "example.com" } }, "expose.host: must be an IP address"],
  [{ expose: { port: 80, to: "admin" } }, 'expose.to: there is no port "admin"'],
  [{ expose, kind: "job" }, "expose: applies only to services"],
  [{ expose, environment: { PORT: 3000 } }, "environment.PORT: the agent assigns"],
  [{ publish: { to: ["grpc"], name: "scheduler/workers" } }, "publish.name: would be inside"],
  [ready({ http: "health" }), "must be a URL, or a path"],
  [ready({ http: "/health" }), "checks.ready.probe: needs the variable PORT;"],
  [{ expose, ...ready({ tcp: ":${PORT_ADMIN}" }) }, "needs the variable PORT_ADMIN"],
])("rejects %j", (fields, message) => {
  expect(() => parse(fields)).toThrow(message);
});

test.each<object>([
  { expose, ...ready({ http: "/health" }) },
  { environment: { PORT: 3000 }, ...ready({ http: "/health" }) },
  { ports: ["http", "web-admin"], ...ready({ grpc: "127.0.0.1:${PORT_WEB_ADMIN}" }) },
  ready({ http: "http://127.0.0.1:808${PORTAL_SLOT}/" }),
])("accepts %j", (fields) => {
  expect(parse(fields).name).toBe("web");
});

test("refuses the stable address of another worker, unless that one is stopped", async () => {
  const { author } = new PlanWorld();
  await createWorker(author, parse({ expose }));
  const other = parse({ name: "other", expose: { ...expose, host: "0.0.0.0" } });
  await expect(createWorker(author, other)).rejects.toThrow('stable address of "web"');
  await stopWorker(author, "web", true);
  await createWorker(author, other);
  await expect(stopWorker(author, "web", false)).rejects.toThrow('stable address of "other"');
});

test("only a site defaults to start-first and a roll-back window", () => {
  const site = { expose, site: {} };
  expect(parse(site).update).toMatchObject({ order: "start-first", rollBackWindowMs: 600_000 });
  const update = { order: "stop-first", rollBackWindowMs: 0 };
  expect(parse({ ...site, update }).update).toMatchObject(update);
  expect(parse({ expose }).update).toStrictEqual(updateSchema.parse({}));
});
