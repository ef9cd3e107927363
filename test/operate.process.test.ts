// Runs the tested code blocks of the manual (support/manual-page.ts describes their syntax). Each
// page gets its own shell, directory and servers, so it cannot depend on another page.
//
// The pages show only what a person types. This file does the rest: it starts a page's
// prerequisites, causes the failures that the page describes, repeats a command while the cluster
// is settling, and copies IDs from one command's output into the next command.
//
// To run one page: PORTAL_TEST_LENGTH=long npm test -- test/operate -t operate/security.md

import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describe, type ExpectStatic, expect, test } from "vitest";
import { isLong } from "./support/length.ts";
import { generatedValues, isAsDocumented, type Step, stepsOf } from "./support/manual-page.ts";
import { ManualShell } from "./support/manual-shell.ts";

interface Scenario {
  /** A script that starts the page's prerequisites. The default starts a single member. */
  readonly setUp?: string;
  /** Each script runs once, in this order, before the next command that contains the text. */
  readonly before?: readonly (readonly [text: string, script: string])[];
  readonly finish?: string;
}

const docs = join(import.meta.dirname, "..", "docs");
const retryMs = 180_000;
const readOnlyCommand =
  /^portal (get|(cluster|endpoint) \w+|(member|alarm|worker|agents) (list|why|logs))\b|^curl .*\/health$/;
const transientError =
  /nothing is listening|unhealthy cluster|in sync with leader|no leader|leader changed|timed out|deadline exceeded/;

/** Shell functions for the scripts in this file. Pages must not use them. */
const helpers = `
  retry() { until "$@" > retry.log 2>&1; do sleep 1; done; }
  healthy() { retry portal endpoint health; }
  start() { portal server --config-file "$@" &
  }
  stop() { local pid=$(jobs -p "%?$1"); kill -\${2:-TERM} $pid; wait $pid || true; jobs; }
  logged() { retry grep -E "$1" background.log; }`;

const member = "portal server &\nhealthy";
const agent = "portal agent --name node-1 --stop-workers &";
const withAgent = `${member}; ln -s '${join(docs, "..", "examples")}' .\n${agent}`;
/** The example cluster, started exactly as its page shows. */
const cluster = `${scriptsOf("operate/cluster.md", 3)}\nhealthy`;
const stopCluster = "stop m1.yaml; stop m2.yaml; stop m3.yaml";
const hasCanary =
  "retry sh -c 'portal get canary --consistency=s --endpoints=127.0.0.1:2403 | grep -x here'";

const scenarios: Readonly<Record<string, Scenario>> = {
  "apps/workers.md": {
    setUp: withAgent,
    finish: "stop node-1",
  },
  "operate/backup.md": {
    setUp: `${cluster}; portal put greeting hello`,
    before: [["mv m1", `portal put greeting overwritten; ${stopCluster}`]],
  },
  "operate/cluster.md": {
    setUp: "",
    before: [["portal put greeting", "healthy; stop m3.yaml KILL"]],
    finish: `start m3.yaml; healthy
      test "$(stat -c %a m1 m1/member | uniq)" = 700
      stop m1.yaml; logged 'Portal has stopped'`,
  },
  "operate/disk-space.md": {
    setUp: `${member}; portal put greeting hello`,
  },
  "operate/members.md": {
    setUp: `${cluster}; portal put canary here; stop m3.yaml KILL`,
    before: [["--rejoin", `${hasCanary}; stop m3.yaml KILL; rm -r m3`]],
    finish: hasCanary,
  },
  "operate/security.md": {
    setUp: "",
    before: [
      ["/CN=m1 -keyout", "cp m1.pem old.pem"],
      [
        "/v3/auth/authenticate",
        `openssl s_client -connect 127.0.0.1:2401 < /dev/null > shown.pem
        test "$(openssl x509 -in shown.pem)" = "$(cat m1.pem)"
        test "$(cat old.pem)" != "$(cat m1.pem)"`,
      ],
    ],
  },
  "operate/troubleshooting.md": {
    setUp: `${cluster}; stop m2.yaml KILL; stop m3.yaml KILL
      retry sh -c 'curl -s http://127.0.0.1:2401/health | grep "NO LEADER"'`,
    before: [
      // A timeout that was scaled up for a busy machine would let the server time out first.
      ["portal put greeting", "scaled=$PORTAL_COMMAND_TIMEOUT; PORTAL_COMMAND_TIMEOUT=5s"],
      ["/health", "PORTAL_COMMAND_TIMEOUT=$scaled"],
      [
        // Three versions of one key fit in the quota, and the fourth does not.
        "portal put greeting",
        `stop m1.yaml KILL; export PORTAL_ENDPOINTS=127.0.0.1:2379
        portal server --quota-backend-bytes=3500000 &
        healthy; for i in 1 2 3 4; do head -c 1000000 /dev/urandom | portal put large || true; done
        retry sh -c 'portal alarm list | grep NOSPACE'`,
      ],
      [
        "--endpoints=127.0.0.1:2379",
        `stop quota; ${scriptsOf("reference/tls.md", 4)}
        retry curl -s --cacert ca.pem --cert ann.pem --key ann.key https://127.0.0.1:2379/health`,
      ],
      [
        "portal worker why",
        `stop crl.pem; ${member}\n${agent}
        portal worker create web -- sh -c 'echo DATABASE_URL is not set; exit 1'`,
      ],
    ],
    finish: "stop node-1",
  },
  "operate/upgrade.md": {
    // A client keeps writing during the rolling restart, and every write must succeed.
    setUp: `${cluster}
      (for i in $(seq 40); do portal put key $i --command-timeout=20s; done > puts.txt 2>&1) &
      puts=$!
      for m in m1 m2 m3; do stop $m.yaml; start $m.yaml; healthy; done`,
    finish: `wait $puts; cat puts.txt; test "$(grep -cx OK puts.txt)" = 40`,
  },
  "reference/rate-limits.md": {
    setUp: "",
    before: [["portal put /jobs/1", "healthy"]],
  },
  "reference/tls.md": {
    setUp: "",
    before: [
      ["portal put greeting", "retry portal endpoint health --cert=ann.pem --key=ann.key"],
      ["-revoke bob.pem", "portal get greeting --cert=bob.pem --key=bob.key"],
    ],
    // The member keeps the old CA while the file is half written.
    finish: `cp ca.pem whole.pem; head -c 300 whole.pem > ca.pem
      portal get greeting --cacert=whole.pem --cert=ann.pem --key=ann.key
      ! portal get greeting --cacert=whole.pem --command-timeout=2s
      logged 'ca.pem is (cut off|truncated)'
      logged 'tls: peer did not return a certificate'
      logged 'serial [0-9a-f]+ revoked'`,
  },
  "start/quickstart.md": {
    setUp: withAgent,
    before: [["app/version.js", "while curl -sf 127.0.0.1:8080; do sleep 0.2; done &\nload=$!"]],
    // The loop ends at the first failed request, and then there is nothing to kill.
    finish: "kill $load; stop node-1",
  },
};

const pages = readdirSync(docs, { recursive: true, encoding: "utf8" })
  .filter((page) => page.endsWith(".md") && stepsOf(read(page)).length > 0)
  .sort();

test("every scenario belongs to a page with tested blocks", () => {
  expect(pages).toEqual(expect.arrayContaining(Object.keys(scenarios)));
});

/** These pages spend most of their time waiting, so they run beside the others. */
const slowPages = ["start/quickstart.md", "operate/troubleshooting.md"];
/** Only a long run tries these costly pages. Other tests check the behaviour that they describe. */
const longPages = [...slowPages, "operate/upgrade.md"];
const groups = [
  ...slowPages.map((page) => ({ title: "a page that mostly waits", members: [page] })),
  { title: "the other pages", members: pages.filter((page) => !slowPages.includes(page)) },
];

describe.concurrent.for(groups)("$title", ({ members }) => {
  test.for(members)(
    "the commands in %s work as documented",
    { concurrent: false, timeout: 3_600_000 },
    (page, { expect, skip }) =>
      isLong || !longPages.includes(page) ? runPage(page, expect) : skip(),
  );
});

async function runPage(page: string, expect: ExpectStatic): Promise<void> {
  const { setUp = member, before = [], finish = "" } = scenarios[page] ?? {};
  const hooks = [...before];
  const copied = new Map<string, string>();
  const shell = await ManualShell.start();
  try {
    await runScript(shell, `${helpers}\n${setUp}`);
    for (const step of stepsOf(read(page))) {
      if (hooks[0] && step.command.includes(hooks[0][0]))
        await runScript(shell, hooks.shift()?.[1] ?? "");
      await runStep(shell, step, copied, expect);
    }
    expect(hooks, "scripts whose command is not on the page").toEqual([]);
    await runScript(shell, finish);
  } finally {
    shell.close();
  }
}

/** `copied` maps the IDs and tokens on the page to those that earlier commands printed. */
async function runStep(
  shell: ManualShell,
  step: Step,
  copied: Map<string, string>,
  expect: ExpectStatic,
): Promise<void> {
  const { expected } = step;
  let { command } = step;
  for (const [documented, actual] of copied) command = command.replaceAll(documented, actual);
  if (expected === undefined) return runScript(shell, command);
  const deadlineMs = performance.now() + retryMs;
  for (;;) {
    const { lines } = await shell.run(command);
    if (isAsDocumented(expected, lines)) {
      for (const pair of generatedValues(expected, lines)) copied.set(...pair);
      return;
    }
    const output = lines.join("\n");
    const mayRetry = readOnlyCommand.test(command) || transientError.test(output);
    if (!mayRetry || performance.now() > deadlineMs)
      return void expect.soft(output, `$ ${command}`).toBe(expected.join("\n"));
    await sleep(1_000);
  }
}

async function runScript(shell: ManualShell, script: string): Promise<void> {
  const { lines, hasFailed } = await shell.run(script);
  if (hasFailed) throw new Error(`A command failed in:\n${script}\nOutput:\n${lines.join("\n")}`);
}

/** Returns the first `count` tested steps of a page as one script. */
function scriptsOf(page: string, count: number): string {
  const steps = stepsOf(read(page)).slice(0, count);
  return steps.map(({ command }) => command).join("\n");
}

function read(page: string): string {
  return readFileSync(join(docs, page), "utf8");
}
