// Runs examples/shop as real processes, and replaces them while customers place orders and prices
// change.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { expect, onTestFinished, test } from "vitest";
import { isLong } from "../support/length.ts";

const require = createRequire(import.meta.url);
const { Portal } = require("portal-kv");
const { createClient, NetworkClient, PortalRegistry } = require("portal-kv/micro");
const contracts = require("../../examples/shop/contracts.mjs");

/**
 * Lists what happens to each instance of a service. No mail process is killed, because its claimed
 * events would wait for its lease to expire.
 */
const fates = isLong
  ? {
      orders: ["stop", "kill", "stop"],
      mail: ["stop", "stop", "stop"],
      stock: ["stop", "kill", "stop"],
      catalog: ["stop", "kill", "stop"],
    }
  : { orders: ["kill", "stay"], mail: ["stop"], stock: ["stay"], catalog: ["stop", "stay"] };
const items = ["tea", "rice", "salt"];
const shelf = 1_000_000;
const patienceMs = 300_000;

function start(name, ...args) {
  const file = fileURLToPath(new URL(`../../examples/shop/${name}.mjs`, import.meta.url));
  const child = spawn(process.execPath, [file, ...args]);
  const program = { name, child, output: "", ended: once(child, "close") };
  program.ready = new Promise((resolve) => {
    const onData = (chunk) => {
      program.output += chunk;
      if (program.output.includes("serving")) resolve();
    };
    for (const stream of [child.stdout, child.stderr]) stream.on("data", onData);
    child.once("close", resolve);
  });
  onTestFinished(() => void child.kill("SIGKILL"));
  return program;
}

async function stop(program) {
  program.child.kill("SIGTERM");
  expect(await program.ended, program.output).toEqual([0, null]);
}

/** Orders one item repeatedly until the shop closes, and changes its price on every third order. */
async function shopFor(item, { catalog, orders }, state) {
  for (let i = 0; state.isOpen || i <= 4; i++) {
    const cents = 100 + Math.floor(i / 3);
    if (i % 3 === 0) await catalog.setPrice({ item, cents, version: i });
    // This stands for a late copy of the first call.
    if (i === 4) await catalog.setPrice({ item, cents: 100, version: 0 });
    const order = await orders.place({
      id: `${item}-${i}`,
      item,
      count: 2,
      email: "a@example.com",
    });
    expect(order).toMatchObject({ cents: 2 * cents, placedAt: expect.any(Date) });
    state.ordered.push(order);
    await setTimeout(isLong ? 30 : 150);
  }
}

test("loses no order, stock, mail or price change during a rolling restart", async () => {
  const portal = await Portal.start({ memory: true });
  onTestFinished(() => portal.close());
  const [endpoint] = portal.endpoints;
  const first = Object.entries(fates).flatMap(([name, list]) =>
    list.map((fate) => Object.assign(start(name, endpoint), { fate })),
  );
  await Promise.all(first.map(({ ready }) => ready));
  const calls = new NetworkClient({
    registry: new PortalRegistry(portal.client),
    timeoutMs: patienceMs,
  });
  onTestFinished(() => calls.close());
  const [catalog, stock, orders] = ["catalog", "stock", "orders"].map((name) =>
    createClient(contracts[name], calls),
  );
  for (const item of items) await stock.setLeft({ item, count: shelf });

  const state = { isOpen: true, ordered: [] };
  const second = [];
  const restartAll = async () => {
    for (const old of first.filter(({ fate }) => fate !== "stay")) {
      if (old.fate === "kill") old.child.kill("SIGKILL");
      else await stop(old);
      if (!state.isOpen) return;
      second.push(start(old.name, endpoint));
      await second.at(-1).ready;
      const { length } = state.ordered;
      await expect.poll(() => state.ordered.length).toBeGreaterThan(length);
    }
  };
  const work = [restartAll(), ...items.map((item) => shopFor(item, { catalog, orders }, state))];
  await Promise.race(work).finally(() => {
    state.isOpen = false;
  });
  await Promise.all(work);

  for (const item of items) {
    const { length } = state.ordered.filter((order) => order.item === item);
    expect(await stock.left(item)).toBe(shelf - 2 * length);
  }
  const mailed = () =>
    [...first, ...second].flatMap(({ output }) => output.match(/(?<="order":")[^"]+/g) ?? []);
  await expect.poll(() => new Set(mailed())).toEqual(new Set(state.ordered.map(({ id }) => id)));

  const customer = start("customer", endpoint, "1");
  await customer.ended;
  expect(customer.output).toContain("320 cents");
  await Promise.all([...first.filter(({ fate }) => fate === "stay"), ...second].map(stop));
});
