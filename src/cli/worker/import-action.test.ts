import { homedir } from "node:os";
import { describe, expect, test } from "vitest";
import { parseCalendar } from "../../scheduler/commands/import/systemd-unit.ts";
import { nextRunAt } from "../../scheduler/commands/view/schedule-view.ts";
import { imported } from "./testing/imported.ts";

describe("pm2", () => {
  const app = (fields: object, ...flags: string[]) =>
    imported({ "pm2.json": JSON.stringify({ apps: [{ script: "a.js", ...fields }] }) }, ...flags);

  test.skipIf(process.platform === "win32").each([
    ["next", "node", "cluster", ["node", "HERE/path/next"], 2],
    ["next", "node", undefined, ["node", "HERE/path/next"], 2],
    ["next", "node", "fork", undefined, undefined],
    ["npm", "node", "cluster", undefined, undefined],
    ["gunicorn", "python3", "cluster", undefined, undefined],
  ])(
    "imports %s from the PATH, a %s script, in mode %s",
    async (script, language, mode, command, processes) => {
      const { spec } = await imported({
        "pm2.json": JSON.stringify({ script, instances: 2, exec_mode: mode }),
        [`path/${script}`]: `#!/usr/bin/env ${language}\n`,
      });
      expect(spec.run.cluster?.processes).toBe(processes);
      expect(spec).toMatchObject(command ? { run: { command } } : { count: 2 });
    },
  );

  test.each([
    [
      "e.config.js",
      "module.exports = { apps: [{ script: 'a.js', cwd: __dirname, env: { PORT: 80 } }] }",
    ],
    ["e.config.mjs", "export default { apps: [{ script: 'a.js', env: { PORT: 80 } }] }"],
    [
      "process.json",
      "// ours\n{\n\tapps:[{ /* it's one */ script:'a.js', \"env\": {PORT:80}, }]\n}",
    ],
    ["process.yml", "- script: a.js\n  env:\n    PORT: 80"],
  ])("reads %s", async (name, text) => {
    expect((await imported({ [name]: text })).spec).toMatchObject({
      name: "a",
      run: { command: ["node", "a.js"] },
      directory: "HERE",
      environment: { PORT: "80" },
      stop: { signal: "SIGINT", timeoutMs: 1600 },
    });
  });

  test.each([
    [
      { args: `-a "b c" --d="e f"`, node_args: ["-x"] },
      ["node", "-x", "a.js", "-a", "b c", '--d="e f"'],
    ],
    [{ script: "npm", args: "run start" }, ["npm", "run", "start"]],
    [{ script: "npm start" }, ["bash", "-c", "npm start"]],
    [
      { script: "python3.12", args: `-m app "" a:b="c d"` },
      ["python3.12", "-m", "app", 'a:b="c d"'],
    ],
    [{ env: { "log.level": 2 } }, ["env", "log.level=2", "node", "a.js"]],
    [{ script: "a.py" }, ["python3", "a.py"]],
    [{ script: "./a", interpreter: "none" }, ["HERE/a"]],
  ])("derives the command from %j", async (fields, command) => {
    expect((await app(fields)).spec.run).toEqual({ command });
  });

  test("uses cluster mode for several instances unless exec_mode is fork", async () => {
    expect((await app({ instances: 3 })).spec).toMatchObject({
      count: 1,
      run: { cluster: { processes: 3 } },
    });
    expect((await app({ instances: 3, exec_mode: "fork" })).spec.count).toBe(3);
  });

  test.each([
    [{ interpreter: "bun" }, true],
    [{ exec_mode: "cluster", increment_var: "ID" }, true],
    [{ exec_mode: "fork" }, false],
    [{ script: "a.py" }, false],
    [{}, false],
  ])("warns if a cluster's processes lose their shared port: %j", async (fields, isWarned) => {
    const { workerNotes } = await app({ instances: 2, ...fields });
    expect(workerNotes.includes("CANNOT share a port")).toBe(isWarned);
  });

  test("uses cluster mode for one instance if pm2 does, so that it can be reloaded", async () => {
    for (const fields of [{ instances: 1 }, { exec_mode: "cluster" }]) {
      expect((await app(fields)).spec.run.cluster.processes).toBe(1);
    }
  });

  test.each([
    [{}, true],
    [{ instances: 2, exec_mode: "fork" }, true],
    [{ script: "A=1 node a.js" }, true],
    [{ script: "a.ts", interpreter: "./node_modules/.bin/tsx" }, true],
    [{ script: "start.sh" }, true],
    [{ script: "a.py" }, undefined],
  ])("keeps standard input open, and gives JavaScript an IPC channel: %j", async (fields, ipc) => {
    const app = { script: "a.js", shutdown_with_message: true, ...fields };
    const { spec } = await imported({
      "a.json": JSON.stringify(app),
      "start.sh": "exec node a.js",
    });
    expect([spec.stdin, spec.ipc, spec.stop.message]).toEqual(["open", ipc, ipc && "shutdown"]);
  });

  test("applies a profile over env and lists the ignored settings", async () => {
    const fields = { env: { A: 1, B: 1 }, env_live: { B: 2 }, watch: true, novel: 1 };
    const { spec, workerNotes } = await app(fields, "--profile", "live");
    expect(spec.environment).toMatchObject({ A: "1", B: "2" });
    expect(workerNotes).toMatch(/ignored: watch.*ignored: novel/);
    expect((await app(fields, "--profile", "life")).err).toContain("no app has env_life");
  });

  test("imports an app that only cron_restart starts as a scheduled job", async () => {
    const { spec, workerNotes } = await app({ cron_restart: "0 3 * * *", autorestart: false });
    expect(workerNotes).toContain("first runs when it is due");
    expect(spec).toMatchObject({ kind: "job", schedule: { cron: "0 3 * * *" } });
  });
});

test("imports a Procfile with its .env file, ports and release job", async () => {
  const { workers, notes } = await imported(
    {
      Procfile: "# ours\nweb: ./a -p $PORT\nrun: ./b\nrelease: ./c\nwhat",
      ".env": 'PORT=3000 # the first\nexport A="x\\ny"\nset B=1',
    },
    "--prefix=shop-",
  );
  expect(workers).toMatchObject([
    {
      spec: {
        name: "shop-web",
        environment: { PORT: "3000", A: "x\ny" },
        dependsOn: ["shop-release"],
      },
    },
    { spec: { environment: { PORT: "3100" } } },
    { spec: { kind: "job" } },
  ]);
  expect(String(notes)).toMatch(/line 5.*ignored in .env: line 3/);
});

test.each([
  ["Procfile", "web: ./a"],
  ["compose.yaml", "services: { web: { image: a } }"],
])("imports a %s beside a directory named .env", async (name, text) => {
  expect(await imported({ [name]: text, ".env/bin/python": "" })).toMatchObject({ exitCode: 0 });
});

test("handles supervisord's includes, expressions, comments and continuation lines", async () => {
  const { spec, workers, workerNotes } = await imported({
    "supervisord.conf":
      "[supervisord]\nuser=app\nenvironment=A=1,B=1\n[include]\nfiles = conf.d/*.conf",
    "conf.d/a.conf": `[program:a]
Command = %(here)s/a "x;y z" 100%% ; a comment
  %(ENV_GIVEN)s %(ENV_A)s
environment=
  B="2,3",
  C='%(program_name)s'
autostart: FALSE
stopsignal=quit
stopasgroup=true
stdout_logfile_maxbytes=1MB
stderr_logfile=%(ENV_UNSET)s/a.log`,
  });
  expect(spec).toMatchObject({
    run: { command: ["HERE/conf.d/a", "x;y z", "100%", "given", "1"] },
    user: "app",
    environment: { A: "1", B: "2,3", C: "a" },
    restart: { policy: "on-failure" },
    stop: { signal: "SIGQUIT", wholeGroup: true },
    logs: { maxBytes: 1_048_576, stderrApart: true },
  });
  expect(workers[0].isStopped).toBe(true);
  expect(workerNotes).toContain("ignored: stderr_logfile");
});

test("passes on supervisord's own variables and unusual names, and kills with stopsignal=KILL", async () => {
  const { spec } = await imported({
    "a.conf": `[group:g]\nprograms=a\n[program:a]\ncommand=a\nenvironment=x.y-z="1 2"\nstopsignal=KILL
process_name=%(program_name)s_%(process_num)02d`,
  });
  expect(spec).toMatchObject({
    run: { command: ["env", "x.y-z=1 2", "a"] },
    environment: {
      SUPERVISOR_ENABLED: "1",
      SUPERVISOR_PROCESS_NAME: "a_00",
      SUPERVISOR_GROUP_NAME: "g",
    },
    stdin: "open",
    stop: { timeoutMs: 0 },
  });
});

describe("systemd", () => {
  test("finds programs and substitutes variables as systemd does, and ignores invalid values", async () => {
    const { spec, workerNotes } = await imported({
      "a.service": `[Service]\nUser=app\nEnvironment=PATH=/venv/bin\nEnvironmentFile=vars
ExecStart=env \${USER} \${A}\nRestart=always\nRestartSec=5 # seconds`,
      vars: "A=1 # one",
    });
    expect(spec.run.command).toEqual([expect.stringMatching(/^\/.*bin\/env$/), "app", "1 # one"]);
    expect(spec.restart.minDelayMs).toBe(100);
    expect(workerNotes).toMatch(/no inline comments.*ignored: RestartSec/);
  });

  test("reads escapes as systemd does, and ignores settings in the wrong section", async () => {
    const { spec, workerNotes } = await imported({
      "a.service": String.raw`[Service]
ExecStart=/a 'it\'s' "find -exec b \;" c\ d \;
[Install]
Environment=A=1
Restart=always`,
      "a.socket": "",
    });
    expect(spec.run.command).toEqual(["/a", "it's", "find -exec b \\;", "c\\ d", ";"]);
    expect([spec.environment, spec.restart.policy]).toEqual([{}, "never"]);
    expect(workerNotes).toMatch(/a\.socket.*Restart in \[Install\] \(systemd ignores/);
  });

  test("applies the drop-ins of `systemctl edit`, and the defaults of a user's unit", async () => {
    const { spec } = await imported({
      "usr/lib/systemd/user/a.service": "[Service]\nExecStart=/a %E",
      "etc/systemd/user/a.service.d/override.conf": "[Service]\nEnvironment=A=1",
    });
    expect(spec).toMatchObject({
      run: { command: ["/a", `${homedir()}/.config`] },
      directory: homedir(),
      environment: { A: "1" },
    });
  });

  test("limits a oneshot service by its start timeout, and lets it fail if it may", async () => {
    const { spec } = await imported({
      "a.service": "[Service]\nType=oneshot\nExecStart=-/a\nTimeoutSec=2min",
    });
    expect(spec).toMatchObject({ run: { shell: "/a || true" }, timeLimitMs: 120_000 });
  });

  test("imports a template instance with a drop-in and an environment file", async () => {
    const { spec, workerNotes } = await imported({
      "a@80.service": null,
      "a@.service":
        '[Service]\nExecStart=/old\nEnvironment="TWO=b c" N=1\nEnvironmentFile=vars\nProtectHome=yes',
      "a@.service.d/own.conf":
        "[Service]\nExecStart=\nExecStart=-/a %i $TWO ${TWO} \\\n# a comment\n $$N x${N} '\\x41' > \\;\nTimeoutStopSec=1min 5s\nCPUQuota=50%",
      vars: "; a comment\nN=2",
    });
    expect(spec).toMatchObject({
      name: "a-80",
      run: { command: ["/a", "80", "b", "c", "b c", "$N", "x2", "A", ">", ";"] },
      restart: { policy: "never" },
      stop: { timeoutMs: 65_000, wholeGroup: true },
      resources: { cpuMax: 0.5 },
    });
    expect(workerNotes).toContain("ProtectHome (the worker runs WITHOUT");
  });

  test("does not start a service with a timer immediately, even if the timer is unsupported", async () => {
    const service = { "a.service": "[Service]\nType=oneshot\nExecStart=/a ; /b" };
    const { spec } = await imported({ ...service, "a.timer": "[Timer]\nOnCalendar=daily" });
    expect(spec).toMatchObject({
      run: { shell: "/a || exit; exec /b" },
      schedule: { cron: "0 0 * * *" },
    });
    const { workers } = await imported({ ...service, "a.timer": "[Timer]\nOnBootSec=5" });
    expect(workers[0].isStopped).toBe(true);
  });

  test.each([
    ["weekly", "2030-01-07T00:00:00"],
    ["quarterly", "2030-04-01T00:00:00"],
    ["*:5/15", "2030-01-01T00:05:00"],
    ["Thu..Friday *-*-* 06,18:30:09", "2030-01-03T06:30:09"],
    ["Sat..Sun 3:00", "2030-01-05T03:00:00"],
  ])("converts the calendar expression %s", (text, next) => {
    const schedule = { ...parseCalendar(`${text} UTC`)!, overlap: "skip", makeUpMs: 0 } as const;
    expect(nextRunAt(schedule, Date.parse("2030-01-01T00:00:01Z"))).toBe(Date.parse(`${next}Z`));
  });
});

describe("Compose", () => {
  const files = {
    "compose.yaml": `name: shop
x-all: &all { restart: unless-stopped }
services:
  web:
    <<: *all
    image: web:\${TAG:-\${GIVEN}}
    command: serve "a b" $$HOME
    ports: ["\${PORT}:80"]
    volumes: [data:/data, ./site:/site:ro]
    environment: [GIVEN, A=b=c]
    deploy: { replicas: 2, mode: global }
    depends_on: { setup: { condition: service_completed_successfully } }
  setup: { image: web }`,
    ".env": "PORT=8080 # outside",
  };

  test("runs a service in its container with its existing volumes", async () => {
    const { spec, workers, workerNotes } = await imported(files);
    expect(spec.run.shell).toContain(
      "--publish=8080:80 --volume=shop_data:/data --volume=HERE/site:/site:ro --env=GIVEN --env=A -- web:given serve 'a b' '$HOME'",
    );
    expect(spec).toMatchObject({
      count: 2,
      environment: { GIVEN: "given", A: "b=c" },
      restart: { policy: "always" },
      dependsOn: ["setup"],
    });
    expect(workers[1].spec.kind).toBe("job");
    expect(workerNotes).toContain("deploy.mode");
  });

  test("passes on unusual variable names, inherited variables and an open input", async () => {
    const { spec } = await imported({
      "a.yml":
        "services:\n  a: { image: a, stdin_open: true, env_file: vars, environment: [discovery.type=one] }",
      vars: "GIVEN\nA: 1 # one",
    });
    expect(spec.run.shell).toContain("--env=discovery.type=one --interactive");
    expect(spec).toMatchObject({ stdin: "open", environment: { GIVEN: "given", A: "1" } });
  });

  test.each([
    [String.raw`command: sh -c "a \$$X\t\"b\"" 'c\d' e\;`, `-- a sh -c 'a $X\t"b"' 'c\\d' 'e;'`],
    ["command: b 2>log && c", /-- a b$/],
    ["devices: [{ source: /dev/b, target: /c }]", "--device=/dev/b:/c:rwm"],
    ["extra_hosts: { h: [1.1.1.1, '::1'] }", "--add-host=h=1.1.1.1 --add-host=h=::1"],
    ["volumes: [{ source: /b, target: /c, read_only: '${NO:-false}' }]", "--volume=/b:/c --"],
    ["networks: { n: { aliases: [b] } }", "--network-alias=a --network-alias=b"],
    ["build: { args: [GIVEN, NO] }", "--build-arg=GIVEN=given HERE"],
    ["healthcheck: { test: b, retries: 0 }", "-- a"],
  ])("converts %s", async (setting, words) => {
    const { spec } = await imported({ "a.yml": `services:\n a:\n  image: a\n  ${setting}` });
    expect(spec.run.shell).toMatch(words);
  });

  test("reads numbers, links, profiles and optional dependencies as Compose does", async () => {
    const { spec, workers } = await imported({
      "a.yml": `services:
  a:
    image: a
    environment: { ID: 1234567890123456789, MASK: 022, V: 1.10 }
    links: ["b:database"]
    depends_on: { c: { required: false } }
  b: { image: b, profiles: [two] }
  c: { image: c, profiles: [three] }`,
      ".env": "COMPOSE_PROFILES=one,two",
    });
    expect(spec.environment).toEqual({ ID: "1234567890123456789", MASK: "18", V: "1.1" });
    expect(spec.dependsOn).toEqual(["b"]);
    expect(workers[1].spec.run.shell).toContain("--network-alias=database");
    expect(workers).toMatchObject([{}, { isStopped: false }, { isStopped: true }]);
  });

  test("imports only services that specify a command with --on-host", async () => {
    const { spec, err, exitCode } = await imported(files, "--on-host");
    expect(spec.run.command).toEqual(["serve", "a b", "$HOME"]);
    expect([exitCode, err]).toEqual([1, expect.stringContaining("setup was not imported")]);
  });
});
