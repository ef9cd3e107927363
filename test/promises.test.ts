// Checks that every "never" and "always" in the guides is either a promise with a test, or is listed
// as an instruction or a description. Name a test only if it fails when the promise is broken.
import { readdirSync, readFileSync } from "node:fs";
import { dirname, join, sep } from "node:path";
import { expect, test } from "vitest";

/** A phrase is plain text, without code or the syntax of links. */
type Statement = [page: string, phrase: string];
/** A test's file and its title as written there. */
type TestName = `${string} > ${string}`;

const promises: [...Statement, TestName, ...TestName[]][] = [
  [
    "SECURITY.md",
    "never those of Transfer's certificate",
    "test/security/transfer.member.test.ts > unauthenticated callers do not act as the user in Transfer's certificate",
    "src/scheduler/transfer/rest/routes.member.test.ts > enforces the permissions of each request's user",
  ],
  [
    "SECURITY.md",
    "never renders stored data as markup",
    "test/dashboard/markup.test.ts > the page uses no API that parses a string as HTML",
    "test/dashboard/page.process.test.ts > lists changes under a prefix as they happen",
  ],
  [
    "SECURITY.md",
    "never outside the release's directory",
    "src/io/archive/unpack-archive.test.ts > no combination of paths and links escapes the directory",
  ],
  [
    "docs/apps/jobs.md",
    "never again after its result is stored",
    "src/scheduler/agent/agent.test.ts > does not rerun a finished job whose order is still in a lagging view",
    "src/scheduler/planner/plan/plan.test.ts > a job runs once for each generation, and the results of the last ten runs are kept",
  ],
  [
    "docs/apps/logs.md",
    "with its cause, even if it never reached the app",
    "src/scheduler/agent/forwarder/request-recorder.test.ts > a 503 says whether an instance was ready",
  ],
  [
    "docs/apps/logs.md",
    "logging never waits for Portal",
    "src/io/process/processes.process.test.ts > writes directly to its log file, without a pipe that could fill up",
  ],
  [
    "docs/apps/tokens.md",
    "code always runs as the app's own user",
    "test/scheduler/deploy-token.process.test.ts > a token deploys, observes and rolls back its app",
    "src/scheduler/commands/console/place-console.test.ts > an isolated worker's dump does not join an earlier generation that is not isolated",
    "src/scheduler/commands/workers/roll-back.test.ts > a token's dump command stays isolated after a rollback to an operator's code",
  ],
  [
    "docs/apps/tokens.md",
    "never uploads a file named",
    "src/cli/app/app-commands.member.test.ts > applies the whole file from a subdirectory, and never uploads .env",
  ],
  [
    "docs/operate/backup.md",
    "A restore never overwrites data",
    "src/cli/backup/restore-run.member.test.ts > a restore does not replace data that has appeared while it ran",
    "src/cli/backup/snapshot.member.test.ts > rejects a damaged file or a non-empty target, and leaves nothing behind",
  ],
  [
    "docs/operate/kubeadm.md",
    "never installs a lower one",
    "test/deploy/kubeadm/conversion.mjs > without the image in its configuration, an upgrade keeps Portal",
  ],
  [
    "docs/operate/monitoring.md",
    "Values, passwords and tokens are never logged",
    "src/store/api/load/load-handler.member.test.ts > the debug log has no value, even of a slow or refused request",
    "test/security/secrets.process.test.ts > passwords and tokens do not appear in the debug log",
  ],
  [
    "docs/operate/monitoring.md",
    "output that hangs never blocks a member",
    "src/io/log/process-outputs.process.test.ts > a member %s rotation serves, names the file and catches up",
  ],
  [
    "docs/operate/repair.md",
    "with its latest data is always safe",
    "src/store/raft/doubt/doubt.test.ts > a member that has lost %s waits for the only other holder",
  ],
  [
    "docs/store/command-line.md",
    "never deletes a key",
    "src/operations/key-files/key-import.member.test.ts > an import keeps the keys that its file lacks",
  ],
  [
    "docs/store/frameworks.md",
    "never undoes the logout",
    "test/interop/adapters/session-tests.mjs > a late %s (%s) does not undo %s",
    "test/interop/adapters/session-tests.mjs > a listed session that is saved after a logout stays deleted",
  ],
  [
    "docs/store/guarantees.md",
    "never waits for a stalled watcher",
    "src/store/member/loop/watch-delivery.test.ts > a stalled watcher does not slow down the writers",
  ],
  [
    "docs/store/guarantees.md",
    "never expires early, unless an embedded member reboots",
    "sim/lease-stalls.test.ts > by %i members after %s",
    "src/store/lease/lessor.test.ts > a renewal extends the expiry, and an expired lease is reported until it is revoked",
    "src/store/lease/lessor-safety.test.ts > a standalone member trusts the wall clock only after a reboot, and needs no second pledge",
  ],
  [
    "docs/store/node.md",
    "never applies its change twice",
    "src/client/kv/update.member.test.ts > a lost reply does not repeat the change, even after a later write",
  ],
];

const instructions: Statement[] = [
  ["SECURITY.md", "Never set"],
  ["docs/operate/members.md", "always use the flag with old data"],
  ["docs/operate/members.md", "Never restart a lost member"],
  ["docs/operate/migrate.md", "Never run Gardener's sidecar"],
  ["docs/store/guarantees.md", "never share a directory"],
];

const descriptions: Statement[] = [
  ["README.md", "has never run on real"],
  ["SECURITY.md", "requests that never finish"],
  ["docs/benchmarks.md", "SQLite always writes on the main thread"],
  ["docs/operate/disk-space.md", "It was never embedded"],
  ["docs/platforms.md", "has never run on real"],
  ["docs/store/command-line.md", "their copies would never expire"],
];

const root = dirname(import.meta.dirname);
const statements = [...promises, ...instructions, ...descriptions];

test("every never and always in the guides is listed", () => {
  const guides = readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" })
    .map((name) => `docs/${name.replaceAll(sep, "/")}`)
    .filter((page) => /^docs\/(?!reference\/|internals\/).*\.md$/.test(page));
  expect(guides.length).toBeGreaterThan(20);
  expect(["README.md", "SECURITY.md", ...guides].flatMap(unlistedIn)).toEqual([]);
});

test("every listed phrase is on its page", () => {
  expect(statements.filter(([page, phrase]) => !proseOf(page).includes(phrase))).toEqual([]);
});

test("every test that a promise names exists", () => {
  const isMissing = (name: TestName) => {
    const [file = "", title] = name.split(" > ");
    return !readFileSync(join(root, file), "utf8").includes(JSON.stringify(title));
  };
  expect(promises.flatMap(([, , ...tests]) => tests).filter(isMissing)).toEqual([]);
});

/** Each row accounts for one occurrence, so a second use of its phrase is reported too. */
function unlistedIn(page: string): string[] {
  let prose = proseOf(page);
  for (const [listed, phrase] of statements)
    if (listed === page) prose = prose.replace(phrase, "…");
  const sentences = prose.split(/[.|] /).filter((text) => /\b(never|always)\b/i.test(text));
  return sentences.map((text) => `${page}: ${text}`);
}

/** Returns a page as one line, without code, link targets or emphasis. */
function proseOf(page: string): string {
  return readFileSync(join(root, page), "utf8")
    .replace(/(`+).*?\1/gs, "…")
    .replace(/\]\(\S*?\)|[[*_]/g, "")
    .replace(/\s+/g, " ");
}
