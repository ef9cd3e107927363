// Sends the same random calls to etcd and to Portal, which must return identical responses and
// error texts.
import { test } from "vitest";
import { hasOverlookedOverlap } from "../../support/etcd/commands.mjs";
import { connect } from "../../support/etcd-client.mjs";
import { byLength } from "../../support/length.ts";
import { Seeded } from "../../support/seeded.mjs";
import { cheapPasswords, serverKinds, startServerForTest } from "../fixtures.mjs";
import { AuthSteps, outcomeOf } from "./auth-steps.mjs";

export const authArgs = [cheapPasswords, "--auth-token-ttl=3600"];
const defaultSteps = byLength({ short: 700, full: 700, long: 2_000 });

/** Defines one test for each seed. */
export function testRandomCalls(seeds, steps = defaultSteps) {
  test.each(seeds)(`returns the same responses as etcd to ${steps} calls with seed %i`, (seed) =>
    compare(seed, steps),
  );
}

async function compare(seed, steps) {
  const random = new Seeded(seed);
  const servers = await Promise.all(
    serverKinds.map((kind) => startServerForTest(kind, { args: authArgs })),
  );
  const clients = servers.map(({ endpoint }) => connect(endpoint));
  /** Pairs of an etcd token and a Portal token for the same user, oldest first. */
  const tokens = [];
  const source = new AuthSteps(random);
  const history = [];
  const send = async (step, pair) => {
    const [theirs, ours] = await Promise.all(
      clients.map((client, i) => outcomeOf(client, step, pair?.[i])),
    );
    history.push(`${pair ? pair.user : "nobody"} ${stepText(step)} -> ${theirs}`);
    if (theirs !== ours) {
      throw new Error(
        `step ${history.length}: Portal returned ${ours}\n${history.slice(-25).join("\n")}`,
      );
    }
    return theirs;
  };
  const authenticate = async ([name, request]) => {
    const outcome = await send([name, request]);
    if (!outcome.startsWith("ok")) return;
    const replies = await Promise.all(clients.map((client) => client.call(name, request)));
    tokens.push(
      Object.assign(
        replies.map(({ token }) => token),
        { user: request.name },
      ),
    );
  };
  const pickTokens = () => {
    const roll = random.next();
    if (roll < 0.05) return undefined;
    if (roll < 0.07) return Object.assign(["bad.1", "bad.1"], { user: "bad" });
    const roots = tokens.filter(({ user }) => user === "root");
    if (roll < 0.5) return roots.at(-1) ?? tokens.at(-1);
    return tokens.length > 0 ? random.pick(tokens.slice(-8)) : undefined;
  };
  try {
    for (const step of source.setupSteps()) await send(step);
    for (const name of ["root", "ada", "bob"])
      await authenticate(["authenticate", { name, password: "p" }]);
    for (let i = 0; i < steps; i++) {
      const step = source.next();
      if (step[0] === "txn" && hasOverlookedOverlap(step[1])) continue;
      if (step[0] === "authenticate") {
        await authenticate(step);
        continue;
      }
      const outcome = await send(step, pickTokens());
      // Status 16 (UNAUTHENTICATED) means that the tokens were invalidated, for example by
      // disabling authentication. Get new ones.
      if (!outcome.startsWith("16")) continue;
      for (const name of ["root", "ada", "bob"]) {
        await authenticate(["authenticate", { name, password: source.passwordOf(name) }]);
      }
    }
  } finally {
    for (const client of clients) client.close();
  }
}

function stepText([name, request]) {
  const plain = (_key, one) => {
    if (typeof one === "bigint") return `${one}n`;
    return one?.type === "Buffer" ? Buffer.from(one.data).toString("latin1") : one;
  };
  return `${name} ${JSON.stringify(request, plain)}`;
}
