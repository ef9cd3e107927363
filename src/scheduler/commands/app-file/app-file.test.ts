import { expect, test } from "vitest";
import { processSpecs } from "../../shared/model/processes.ts";
import { idleRun } from "../../shared/model/site.ts";
import { parseAppFile } from "./app-file.ts";

const parse = (text: string) => parseAppFile(text, "portal.yaml", "shop");
const web = "processes:\n  web: npm start\n";

test("converts the short forms", () => {
  const { spec, exclude, secrets } = parse(`
app: shop
domains: [shop.example.com]
keep: [uploads]
exclude: [.venv]
build: make
release: ./migrate
backup: ./dump
environment: { VERSION: 1.10 }
secrets: [KEY]
processes:
  mailer: { run: [sleep, 1.10], count: 2 }
  web: { run: serve --port $PORT, check: /health, environment: { A: b } }
  nightly: { run: ./clean, schedule: "0 3 * * *" }
`);
  expect([exclude, secrets]).toEqual([[".venv"], ["KEY"]]);
  expect(spec).toMatchObject({
    name: "shop",
    run: { shell: "exec serve --port $PORT" },
    site: { domains: ["shop.example.com"] },
    keep: ["uploads"],
    buildCommand: "make",
    backupCommand: "./dump",
    releaseCommand: "./migrate",
    environment: { VERSION: "1.10", A: "b" },
    checks: { ready: { probe: { http: "/health" } } },
    update: { order: "start-first", rollBackWindowMs: 600_000 },
  });
  expect(processSpecs(spec)).toMatchObject([
    { name: "shop.mailer", count: 2, run: { command: ["sleep", "1.10"] } },
    { name: "shop.nightly", kind: "job", schedule: { cron: "0 3 * * *" } },
  ]);
});

test("gives the dump to the main worker alone, without kept data", () => {
  const { spec } = parse(`dump: pg_dump\n${web}  mailer: ./mail`);
  expect([spec.dumpCommand, spec.keep]).toEqual(["pg_dump", undefined]);
  expect(processSpecs(spec).map((it) => it.dumpCommand)).toEqual([undefined]);
  expect(() => parseAppFile(`dump: pg_dump\n${web}`, "portal.yaml", "shop.db")).toThrow(
    "portal.yaml:1: dump: applies only to the app's main worker, shop",
  );
});

test("gives web a port and a check while it has no domain", () => {
  expect(parse(`domains:\n${web}`).spec).toMatchObject({
    ports: ["http"],
    checks: { start: { probe: { http: "/" } } },
  });
  expect(parse("processes: { web: { run: a, expose: { port: 8080 } } }").spec.site).toEqual({});
});

test("without web, the first service is the main worker and has no port", () => {
  const { spec } = parse("processes: { tick: { run: a, schedule: '* * * * *' }, bot: b }");
  expect([spec.run, spec.ports, spec.kind]).toEqual([{ command: ["b"] }, undefined, "service"]);
});

test("runs every line of a script", () => {
  const { spec } = parse("processes:\n  web: |\n    ./prepare\n    ./serve\n");
  expect(spec.run).toEqual({ shell: "./prepare\n./serve" });
});

test.each([
  [`${web}domain: [a.com]`, "3: domain: unknown setting; did you mean domains?"],
  [`${web}env: {}`, "3: env: unknown setting; did you mean environment?"],
  [`${web}domains:\n- a.com\n- A B`, "5: domains.1: use a lowercase name"],
  [`${web}keep: [../x]`, "3: keep.0: must be a path inside"],
  [`${web}dump: [a]`, "3: dump: must be a string"],
  [`${web}build: [a]`, "3: build: must be a string"],
  [`${web}secrets: { A: b }`, "3: secrets: must be a list of names; set the values with"],
  [`${web}environment:\n  A: b\n  PORT: 80`, "5: environment.PORT: the agent assigns"],
  [
    `${web}  job:\n    run: a\n    cuont: 2`,
    "5: processes.job.cuont: unknown setting; did you mean count?",
  ],
  [`${web}  job:\n    run: a\n    schedule: daily`, "5: processes.job.schedule.cron: "],
  [
    `${web}  job:\n    run: a\n    user: b`,
    "5: processes.job.user: unknown setting; it applies to all",
  ],
  [
    `${web}  job:\n    run: a\n    keep: [b]`,
    "5: processes.job.keep: unknown setting; it belongs at the top",
  ],
  [`${web}  release: ./migrate`, "3: processes.release: would run in a loop"],
  [`${web}  build: make`, "3: processes.build: would run in a loop"],
  [`${web}backup: ./dump`, "3: backup: needs a directory in `keep`"],
  [`${web}  job:`, "3: processes.job.run: is missing"],
  [
    "processes:\n  web:\n    run: a\n    stop: { timeout: 1 }",
    "4: processes.web.stop.timeout: unknown setting; did you mean timeoutMs?",
  ],
  [
    "processes:\n  web:\n    run: a\n    chek: /",
    "4: processes.web.chek: unknown setting; did you mean check?",
  ],
  ["processes:\n  web:\n    run: a\n    check: health", "4: processes.web.check: must be a URL"],
  [
    "processes:\n  web:\n    run: a\n    secrets: { A: b }",
    "4: processes.web.secrets: cannot be set",
  ],
  ["processes:\n  web: ''", "2: processes.web.run"],
  ["app: shop", "1: processes: is missing"],
  ["", "1: the file: must be an object"],
  [`${web}  web: b`, " is not valid YAML: Map keys must be unique at line 3"],
])("reports the line of the mistake in %j", (text, message) => {
  expect(() => parse(text)).toThrow(`portal.yaml${message.startsWith(" ") ? "" : ":"}${message}`);
});

test("reports several mistakes at once", () => {
  expect(() => parse(`${web}kep: []\nbiuld: a`)).toThrow(/:3: .*keep\?\n.*:4: .*build\?/);
});

test("reads a single domain as a list", () => {
  expect(parse(`${web}domains: a.com`).spec.site).toEqual({ domains: ["a.com"] });
});

test.each(["*/5 * * * *", "* * * * *", "@daily"])("suggests quotes for the schedule %s", (cron) => {
  expect(() => parse(`${web}  job:\n    run: a\n    schedule: ${cron}`)).toThrow(
    expect.objectContaining({ hint: expect.stringContaining("in quotes") }),
  );
});

test("a static site needs no process, and its settings are at the top level", () => {
  const settings = "redirects: www.a.com\nstatic: ./dist/\nfallback: /index.html\ncompress: false";
  const { spec } = parse(`domains: a.com\n${settings}\ntrustedProxies: [10.0.0.0/8, "::1"]`);
  expect([spec.run, spec.processes]).toEqual([idleRun, {}]);
  expect(spec.site).toEqual({
    domains: ["a.com"],
    redirects: ["www.a.com"],
    static: { "/": "dist" },
    fallback: "/index.html",
    compress: false,
    trustedProxies: ["10.0.0.0/8", "::1"],
  });
  expect(parse("domains: a.com\nstatic: dist\nprocesses: { bot: b }").spec.run).toEqual(idleRun);
});

test.each([
  ["static: dist", "1: static: needs a domain"],
  [`${web}redirects: [a.com]`, "3: redirects: needs a domain"],
  [`${web}domains: a.com\nredirects: [a.com]`, "3: domains: repeats a name"],
  [`${web}domains: a.com\nstatic: dist`, "4: static: leaves no path to the process"],
  [`${web}domains: a.com\nstatic: { /a: ../b }`, "4: static./a: must be a path inside"],
  [`${web}domains: a.com\nstatic: { "/{env.A}": b }`, "use a path such as /static"],
  [`${web}domains: a.com\nstatic: { /a/../..: b }`, "use a path such as /static"],
  [`${web}domains: a.com\nfallback: /a.html`, "4: fallback: needs `static`"],
  [`${web}domains: a.com\ntrustedProxies: [cdn]`, "4: trustedProxies.0: use an IP address"],
  ["processes: { web: { run: a, expose: { port: 80 } } }\ncompress: true", "2: compress: needs a"],
  [
    "domains: a.com\nstatic: b\nprocesses: { web: { expose: { port: 80 } } }",
    "2: static: cannot be",
  ],
])("refuses the settings of the site in %j", (text, message) => {
  expect(() => parse(text)).toThrow(message);
});

test("ignores x- keys, and passes text through an alias as it is written", () => {
  const { spec } = parse(`
x-port: &port 8080
x-variables: &variables { VERSION: 1.10, MODE: 0755 }
x-defaults: &defaults { count: 2, x-note: any }
environment: { <<: *variables, PUBLIC_PORT: *port }
processes:
  web: { <<: *defaults, run: serve, expose: { port: *port } }
  x-ray: scan
`);
  expect(spec.environment).toEqual({ VERSION: "1.10", MODE: "0755", PUBLIC_PORT: "8080" });
  expect(spec).toMatchObject({ count: 2, expose: { port: 8080 }, processes: { "x-ray": {} } });
});

test.each([
  "x-a: &a { b: *a }\nenvironment: *a",
  `x-0: &n0 [1]\n${Array.from({ length: 30 }, (_, n) => `x-${n + 1}: &n${n + 1} [*n${n}, *n${n}]`).join("\n")}\nenvironment: *n30`,
])("refuses anchors that expand without end (%#)", (text) => {
  expect(() => parse(`${text}\n${web}`)).toThrow("its anchors expand to too many values");
});

test("an entry of keep can state its type, which the other processes inherit", () => {
  const { spec } = parse(
    `keep: [a/, file: ./htpasswd, { directory: b.log }, c.db/]\n${web}  queue: work`,
  );
  const keepTypes = { files: ["htpasswd"], directories: ["b.log"] };
  for (const it of [spec, ...processSpecs(spec)])
    expect(it).toMatchObject({ keep: ["a", "htpasswd", "b.log", "c.db"], keepTypes });
  // Earlier releases cannot read the field.
  expect(parse(`keep: [uploads/, a.db, cache.db/]\n${web}`).spec).not.toHaveProperty("keepTypes");
});

test.each([
  ["{ folder: a }", "portal.yaml:1: keep.0: must be a path, `{ file: PATH }` or"],
  ["{ file: ../a }", "portal.yaml:1: keep.0: must be a path inside the code"],
  ["file: a, directory: a", "keep.1: is listed as both a file and a directory"],
])("refuses keep: [%s]", (entries, message) => {
  expect(() => parse(`keep: [${entries}]\n${web}`)).toThrow(message);
});
