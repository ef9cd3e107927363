import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import { readMetrics } from "./metrics.ts";

const read = (world: PlanWorld) => readMetrics(world.author.store, world.wallMs);
const file = (path: string) =>
  readFileSync(new URL(`../../../../${path}`, import.meta.url), "utf8");

test("reports crashing services, failed jobs, blocked schedules and agents", async () => {
  const world = new PlanWorld();
  world.agent("a");
  world.worker({ name: "web", count: 2, resources: { cpu: 0.5 } });
  world.worker({ name: "job", kind: "job", count: 2 });
  world.worker({ name: "tick", kind: "job", schedule: { cron: "* * * * *" } });
  world.outcomes.set("web/1/1", "restarting").set("job/1/0", "crashed").set("job", "done");
  world.run(3, 60_000);
  const samples = (await read(world)).split("\n").filter((line) => !line.startsWith("#"));
  expect(samples).toEqual(
    expect.arrayContaining([
      'portal_worker_status{worker="web",status="degraded"} 1',
      'portal_worker_status{worker="web",status="running"} 0',
      'portal_worker_instances_ready{worker="web"} 1',
      'portal_worker_restarts_total{worker="web",slot="1"} 5',
      'portal_job_last_run_failed{worker="job"} 1',
      'portal_job_missed_runs{worker="tick"} 2',
      'portal_job_last_success_timestamp_seconds{worker="tick"} 0',
      `portal_job_next_run_timestamp_seconds{worker="tick"} ${world.wallMs / 1000 + 60}`,
      'portal_agent_state{agent="a",state="ready"} 1',
      'portal_agent_cpu_reserved_cores{agent="a"} 1',
      "portal_scheduler_planners 0",
    ]),
  );
  // A run's slot would create a new series for every run.
  expect(samples.join()).not.toMatch(/at-\d|NaN/);
});

test("the manual lists every metric, and the example rules use only those", async () => {
  const namesIn = (text: string) => [...new Set(text.match(/\bportal_[a-z_]+/g))].sort();
  const names = namesIn(await read(new PlanWorld()));
  expect(namesIn(file("docs/reference/rest.md"))).toEqual(names);
  expect(names).toEqual(expect.arrayContaining(namesIn(file("examples/worker/alert-rules.yaml"))));
});
