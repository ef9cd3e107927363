import { describe, expect, test } from "vitest";
import { OperationError } from "../../../base/operation-error.ts";
import { PlanWorld } from "../../planner/testing/plan-world.ts";
import { prepareSecrets } from "../../shared/changes/import-secrets.ts";
import { type Author, scaleWorker, stopWorker } from "../../shared/changes/worker-changes.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { textOf } from "../../shared/store/record.ts";
import type { CreateRequest } from "../api/worker-requests.ts";
import { outcomeOf } from "../view/change-outcome.ts";
import { editWorker, rollBackWorker } from "../workers/roll-back.ts";
import { type DeployRequest, deploy } from "./deploy.ts";
import { storedSettings } from "./deploy-settings.ts";

const code = (digit: number) => ({ sha256: String(digit).repeat(64), url: "https://a.test/a.tgz" });
const run = { command: ["run"] };
const app = { run, processes: { mailer: { run } } };

function open() {
  const world = new PlanWorld();
  world.agent("a");
  const lines: string[] = [];
  const spec = () => world.record("web")?.spec as WorkerSpec;
  /** Deploys the code `digit`. Without `settings`, it keeps the stored ones. */
  const send = (
    digit: number,
    settings?: CreateRequest,
    more: Partial<DeployRequest> & { author?: Author; waits?: boolean } = {},
  ) => {
    const report = async (_: unknown, line: string) => void lines.push(line);
    const request: DeployRequest = {
      name: "web",
      readCode: async () => code(digit),
      settings: settings ? { replace: () => settings } : storedSettings,
      ...more,
    };
    return deploy(more.author ?? world.author, request, {
      note: (line) => lines.push(line),
      onCommit: report,
      onRollback: report,
      async wait(changed) {
        if (more.waits === false) return;
        world.run();
        const { state } = outcomeOf(world.cluster, changed, world.nowMs);
        if (state !== "succeeded") throw new OperationError(state);
      },
    });
  };
  const setSecret = async (value: string) => {
    const { secrets, save } = await prepareSecrets(world.author.store, "web", { KEY: value });
    await save();
    const fields = ["secrets.KEY"];
    await editWorker(world.author, "web", (it) => ({ spec: { ...it, secrets }, fields }));
  };
  const secret = () =>
    world.store
      .read([spec().secrets.KEY ?? "none"])
      .entries.map(textOf)
      .join();
  return { world, lines, spec, send, setSecret, secret };
}

test("complete settings replace the current ones, except for the secrets and the count", async () => {
  const { world, spec, send } = open();
  await send(1, { run, environment: { OLD: "1" } }, { secrets: { KEY: "a" } });
  await scaleWorker(world.author, "web", 3);
  const { secrets } = spec();
  await send(2, { run });
  expect(spec()).toMatchObject({ count: 3, secrets, artifact: code(2) });
  expect(spec().environment).toEqual({});
});

test.each([
  ["environment.KEY", { ...app, environment: { KEY: "a" } }],
  [
    "processes.job.environment.KEY",
    { run, processes: { job: { run, environment: { KEY: "a" } } } },
  ],
])("%s is refused before the upload if it is a secret", async (field, settings) => {
  const { send } = open();
  await send(1, app, { secrets: { KEY: "a" } });
  const readCode = async () => ({ sha256: code(2).sha256, upload: () => expect.unreachable() });
  await expect(send(2, settings, { readCode })).rejects.toMatchObject({ fields: [{ field }] });
});

test("a token's app keeps what only an operator can set, and nothing else", async () => {
  const { spec, send, lines } = open();
  const checks = { live: { probe: { http: "/health" } } };
  const granted = { user: "shop", priority: 5, expose: { port: 80 } };
  const processes = {
    mailer: { run, priority: 6, stdin: "open" },
    gone: { run, priority: 7 },
  } as const;
  await send(1, { run, isolated: true, checks, processes, ...granted }, { waits: false });
  await send(2, app, { waits: false });
  expect(spec()).toMatchObject({ isolated: true, ...granted });
  expect(spec().processes).toEqual({ mailer: { run, priority: 6 } });
  expect(spec().checks.live).toBeUndefined();
  expect(lines.join()).toContain("an operator has granted: ");
});

test("a failed deploy waits for its rollback, and can be repeated", async () => {
  const { world, spec, send, lines } = open();
  await send(1, { run });
  world.outcomes.set("web/2", "failed");
  await expect(send(2)).rejects.toThrow("rolled-back");
  expect(lines.at(-1)).toBe("rolling back to release 111111111111");
  await send(2);
  expect(spec().artifact).toEqual(code(2));
});

test("unchanged code is tried again only if its deployment has failed", async () => {
  const { world, send, lines } = open();
  world.outcomes.set("web/1", "failed");
  await expect(send(1, { run })).rejects.toThrow("failed");
  expect((await send(1, { run })).record.generation).toBe(2);
  await send(1, { run });
  expect(lines.at(-1)).toBe("unchanged, at release 111111111111");
});

test("a deploy to a stopped worker says so, but starts an app that had no code", async () => {
  const { world, send, lines } = open();
  world.worker({ name: "web", processes: {} }, { stopped: true });
  expect((await send(1, app)).record.stopped).toBe(false);
  await expect(rollBackWorker(world.author, "web")).rejects.toThrow("no earlier code");
  await stopWorker(world.author, "web", true);
  for (const _ of ["stored", "unchanged"]) {
    await send(2);
    expect(lines.at(-1)).toContain("the worker is stopped, and `portal start --app web`");
  }
});

test("a secret that is set during the upload stays", async () => {
  const { send, setSecret, secret } = open();
  await send(1, app, { secrets: { KEY: "leaked" } });
  await send(2, app, { readCode: () => setSecret("fresh").then(() => code(2)) });
  expect(secret()).toBe("fresh");
});

test("the number of calls does not grow with the number of secrets", async () => {
  const { world, send } = open();
  await send(1, { run });
  const { author } = world;
  let calls = 0;
  const store = new Proxy(author.store, {
    get(target, name) {
      if (Object.hasOwn(target, name)) calls++;
      return Reflect.get(target, name);
    },
  });
  const secrets = Object.fromEntries(Array.from({ length: 60 }, (_, n) => [`KEY${n}`, "a"]));
  await send(2, undefined, { secrets, author: { ...author, store } });
  // These are the history, the stored secrets, two batches, the commit and the related workers.
  expect(calls).toBe(6);
});

test.each([undefined, 1])("an app keeps its secrets in a rollback to %s", async (generation) => {
  const { world, spec, send, setSecret, secret } = open();
  await send(1, app, { secrets: { KEY: "leaked" } });
  await send(2, app, { secrets: { KEY: "second" }, waits: false });
  await rollBackWorker(world.author, "web", generation);
  expect([spec().artifact, secret()]).toEqual([code(1), "second"]);
  world.run();
  await setSecret("fresh");
  await expect(rollBackWorker(world.author, "web", 3)).rejects.toThrow("only its secrets differ");
  await send(3);
  expect(secret()).toBe("fresh");
});

const kinds = [
  ["an app", app],
  ["a worker", { run }],
] as const;

test.each(kinds)(
  "%s keeps a secret that was set while a failing deploy was rolling",
  async (_, settings) => {
    const { world, spec, send, setSecret, secret } = open();
    await send(1, settings, { secrets: { KEY: "leaked" } });
    world.outcomes.set("web/2", "starting").set("web/3", "failed");
    await send(2, settings, { waits: false });
    world.settle();
    await setSecret("fresh");
    world.run();
    expect([spec().artifact, secret()]).toEqual([code(1), "fresh"]);
    expect(world.view("web")).toMatchObject({ status: "running", generation: 4 });
    expect(world.orders.map(({ order }) => order.spec.secrets)).toEqual(
      world.orders.map(() => spec().secrets),
    );
  },
);

test.each(kinds)(
  "%s gives up a kept secret if the old code fails with it too",
  async (_, settings) => {
    const { world, send, setSecret, secret } = open();
    await send(1, settings, { secrets: { KEY: "good" } });
    world.outcomes.set("web/3", "failed").set("web/4", "failed");
    await send(2, settings, { waits: false });
    await setSecret("typo");
    world.run();
    expect(secret()).toBe("good");
    const warning = expect.stringContaining("earlier values of the secrets KEY");
    expect(world.view("web")).toMatchObject({ status: "running", generation: 5, warning });
  },
);

test("a failed change of an app's secret restores the old value, and says so", async () => {
  const { world, send, setSecret, secret } = open();
  await send(1, app, { secrets: { KEY: "good" } });
  world.outcomes.set("web/2", "failed");
  await setSecret("typo");
  world.run();
  expect(secret()).toBe("good");
  expect(world.events.join()).toContain("the rollback reverts secrets.KEY");
});

test("a domain can move within an app, but not to another worker", async () => {
  const { send } = open();
  const site = { domains: ["shop.test"] };
  await send(1, { run, processes: { api: { run, site } } }, { waits: false });
  await expect(send(1, { run, site }, { name: "other" })).rejects.toThrow('domain of "web.api"');
  await send(1, { ...app, site }, { waits: false });
});

describe("the update order of an app with kept data", () => {
  const publish = { to: ["grpc" as const] };
  const site = { run, publish, processes: {} };
  const kept = { ...site, keep: ["data"] };
  const startFirst = { ...kept, update: { order: "start-first" as const } };
  const stopFirst = { ...kept, update: { order: "stop-first" as const } };
  const warnings = (lines: string[]) => lines.splice(0).filter((it) => /^Warning/.test(it));

  test.each<[CreateRequest, string]>([
    [kept, "stop-first"],
    [startFirst, "start-first"],
    [{ ...kept, count: 2 }, "start-first"],
    [site, "start-first"],
  ])("a new app with %j gets %s, and keeps it without a warning", async (settings, order) => {
    const { spec, send, lines, world } = open();
    for (const digit of [1, 2, 2]) {
      await send(digit, settings);
      expect(spec().update.order).toBe(order);
    }
    expect([warnings(lines), world.record("web")?.generation]).toEqual([[], 2]);
  });

  test("it still stops first without `keep`, because the paths stay kept", async () => {
    const { spec, send } = open();
    for (const [digit, settings] of [kept, site, site].entries()) await send(digit, settings);
    expect(spec().update.order).toBe("stop-first");
  });

  test("a deployed app keeps its order, and each deploy warns until one is written", async () => {
    const { spec, send, lines } = open();
    await send(1, startFirst);
    for (const digit of [1, 2]) {
      await send(digit, kept);
      expect(spec().update.order).toBe("start-first");
      expect(warnings(lines)).toEqual([expect.stringContaining("order: stop-first")]);
    }
    for (const settings of [startFirst, stopFirst]) await send(3, settings);
    expect(warnings(lines)).toEqual([]);
  });

  test("a new process with an address stops first, and a repeated deploy changes nothing", async () => {
    const { send, world } = open();
    await send(1, startFirst);
    const settings = { ...startFirst, processes: { api: { run, publish } } };
    await send(1, settings);
    expect(world.record("web.api")?.spec.update.order).toBe("stop-first");
    expect((await send(1, settings)).isNew).toBe(false);
  });

  test("a rollback restores the order of an app that has never kept data", async () => {
    const { spec, send, world } = open();
    await send(1, site);
    await send(2, { ...site, update: stopFirst.update });
    await rollBackWorker(world.author, "web");
    expect(spec().update.order).toBe("start-first");
  });

  test("a rollback keeps stop-first, unless that is the only change", async () => {
    const { spec, send, world } = open();
    await send(1, startFirst);
    await send(1, stopFirst);
    await rollBackWorker(world.author, "web");
    expect(spec().update.order).toBe("start-first");
    world.run();
    await send(2, stopFirst);
    await rollBackWorker(world.author, "web");
    expect(spec()).toMatchObject({ artifact: code(1), update: { order: "stop-first" } });
  });
});

test("the types of kept paths are refused while an agent would ignore the worker", async () => {
  const { send, world } = open();
  world.agent("old", { features: ["partOf"] });
  const settings = { ...app, keep: ["a"], keepTypes: { files: ["a"] } };
  await expect(send(1, settings)).rejects.toThrow("does not support the types of kept paths");
});
