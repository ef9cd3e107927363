// A PlanWorld in which tests deploy the app "shop" as the commands do.

import { expect } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { finishOrder } from "../../agent/assignment/finish-order.ts";
import { type CreateRequest, createRequestSchema } from "../../commands/api/worker-requests.ts";
import { outcomeOf } from "../../commands/view/change-outcome.ts";
import { specOfRequest } from "../../commands/workers/spec-of-request.ts";
import { applyWorkers } from "../../shared/changes/apply-workers.ts";
import type { Changed } from "../../shared/changes/worker-changes.ts";
import { check } from "../../shared/model/check.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import type { DeploymentRecord, StateRecord } from "../../shared/model/records.ts";
import { PlanWorld } from "./plan-world.ts";

export const run = { command: ["run"] };
export const mailer = { run };
export const nightly = { run, schedule: { cron: "0 3 * * *" } };
export const codeOf = (digit: number) => ({
  sha256: String(digit).repeat(64),
  url: "https://a.test/a",
});

export class AppWorld extends PlanWorld {
  /** The settings of every deploy. */
  settings: Partial<CreateRequest> = { processes: { mailer, nightly } };

  async apply(request: Partial<CreateRequest>): Promise<Changed> {
    const spec = specOfRequest(check(createRequestSchema, { run, ...request }, "The worker"));
    return (await applyWorkers(this.author, [{ spec }]))[0] as Changed;
  }

  async deploy(code: number, more: Partial<CreateRequest> = {}): Promise<Changed> {
    const changed = await this.apply({
      name: "shop",
      artifact: codeOf(code),
      ...this.settings,
      ...more,
    });
    this.run();
    return changed;
  }

  async finishRelease(succeeded = true): Promise<void> {
    const found = this.orders.find(({ order }) => order.slot === "release");
    if (!found) throw new Error("no release command runs");
    const outcome = { succeeded, startedAt: 1, endedAt: 2, message: "ended" };
    const { clock, author } = this;
    const dependencies = { store: author.store, clock, log: silentLogger, isNeeded: () => true };
    await finishOrder({ ...found, outcome }, dependencies);
    this.run();
  }

  /** Lists each worker with the digit of its code, as in "shop:1 shop.mailer:1". */
  get code(): string {
    const names = this.keysUnder(prefixes.workers);
    return names.map((name) => `${name}:${this.record(name)?.spec.artifact?.sha256[0]}`).join(" ");
  }

  get deployment(): DeploymentRecord | undefined {
    return this.json(keys.deployment("shop"));
  }

  keysUnder(prefix: string): string[] {
    return this.store.read([prefix]).entries.map(({ key }) => key.slice(prefix.length));
  }

  outcome(change: Parameters<typeof outcomeOf>[1]): string {
    this.plan();
    return outcomeOf(this.cluster, change, this.nowMs).state;
  }

  /** Overrides the state that the agent reports for an instance. */
  report(worker: string, slot: string, fields: Partial<StateRecord>): void {
    this.idle.add("a");
    const key = keys.state("a", worker, slot);
    this.put(key, { ...this.json<StateRecord>(key), ...fields });
    this.settle();
    this.idle.clear();
  }
}

/** Returns a world in which the app's first deploy has succeeded on one agent. */
export async function deployed(settings: Partial<CreateRequest> = {}): Promise<AppWorld> {
  const world = new AppWorld();
  world.agent("a");
  Object.assign(world.settings, settings);
  await world.deploy(1);
  if (settings.releaseCommand) await world.finishRelease();
  expect(world.deployment?.state).toBe("succeeded");
  return world;
}
