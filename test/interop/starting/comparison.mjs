// Compares what Portal and etcd answer while they start, for every method, gateway route and HTTP
// endpoint.

import assert from "node:assert/strict";
import { test } from "vitest";
import { withheld } from "../../support/probe-member.mjs";
import { runScenario } from "../../support/starting-member.mjs";
import { binary } from "../binaries.mjs";

/** Portal's outcomes where it differs on purpose. */
const differences = [
  // etcd does not attend to its client port before it is ready.
  [/^client \/(livez|health\?serializable=true|metrics)( |$)/, "HTTP 200"],
  // etcd checks a forwarded promotion against the users that it has so far.
  [/^peer /, withheld],
  [/^native /, withheld],
];

/** etcd's /readyz can panic before the member knows itself, which closes the connection. */
const answerOf = (outcome) => (outcome === "no reply: UND_ERR_SOCKET" ? withheld : outcome);

/**
 * The scenarios that CI compares. The others are compared before a release, and run on Portal alone
 * in test/cluster/starting-member.process.test.ts.
 */
export const scenariosInCi = ["a join", "a takeover"];

/** Defines one test for each of these scenarios. */
export function compareScenarios(names) {
  test.each(names)("answers as etcd does during %s", async (name) => {
    const tools = { etcdBinary: binary("etcd"), etcdutl: binary("etcdutl") };
    const [etcd, portal] = await Promise.all(
      ["etcd", "portal"].map((kind) => runScenario(name, { kind, ...tools })),
    );
    const expected = Object.keys(portal.held).map((probe) => [
      probe,
      differences.find(([pattern]) => pattern.test(probe))?.[1] ?? answerOf(etcd.held[probe]),
    ]);
    assert.deepEqual(portal.held, Object.fromEntries(expected));
    assert.equal(portal.watched.cancelReason, etcd.watched.cancelReason);
    // etcd has no Scrub and Load, which must refuse an anonymous caller as Defragment and Status do.
    const maintenance = "grpc /etcdserverpb.Maintenance";
    etcd.serving[`${maintenance}/Scrub`] = etcd.serving[`${maintenance}/Defragment`];
    etcd.serving[`${maintenance}/Load`] = etcd.serving[`${maintenance}/Status`];
    const calls = ({ serving }) =>
      Object.entries(serving).filter(([probe]) => /^(grpc|gateway|websocket) /.test(probe));
    assert.deepEqual(Object.fromEntries(calls(portal)), Object.fromEntries(calls(etcd)));
  });
}
