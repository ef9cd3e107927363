import { type AddressInfo, createServer } from "node:net";
import { expect, test } from "vitest";
import { runCommandLine } from "./cli.ts";
import { testIo } from "./testing/test-io.ts";

async function run(argv: readonly string[], options: Parameters<typeof testIo>[0] = {}) {
  const { io, out, err } = testIo(options);
  const exitCode = await runCommandLine(argv, io);
  return { exitCode, out: out(), err: err() };
}

test("prints the Portal, API and data format versions", async () => {
  for (const argv of [["version"], ["--version"]]) {
    const { exitCode, out } = await run(argv);
    expect(exitCode).toBe(0);
    expect(out).toMatch(/^portal version: \d+\.\d+\.\d+\nAPI version: 3\.7\nData format: 2\n$/);
  }
});

test("help lists every command, and every command has an example", async () => {
  const { out } = await run(["--help"]);
  const names =
    "server get put del txn watch lease compact endpoint cluster member move-leader snapshot completion version";
  for (const name of names.split(" ")) expect(out).toContain(`\n  ${name}`);
  for (const name of names.split(" ").slice(1)) {
    const help = await run([name, "--help"]);
    expect(help.exitCode).toBe(0);
    expect(help.out).toMatch(/Examples?:\n {2}\$ /);
  }
});

test("suggests a correction for a mistyped command or flag", async () => {
  const command = await run(["gett", "a"]);
  expect(command.exitCode).toBe(1);
  expect(command.err).toBe("Error: unknown command 'gett'\nHint: Did you mean get?\n");
  expect((await run(["set", "a", "1"])).err).toContain("Did you mean put?");
  const flag = await run(["get", "--prefx", "a"]);
  expect(flag.err).toContain("Did you mean --prefix?");
});

test.each([
  ["worker create x node a.js --port 3", "go after '--'"],
  ["worker create x --count 2 node a.js --port=3", "go after '--'"],
  ["worker exec x node --inspect", "go after '--'"],
  ["get a --json", "-w json"],
  ["get a -o json", "-w json"],
  ["get a -ojson", "-w json"],
  ["member list --output=json", "-w json"],
  ["put a -other", "put '--' before"],
  ["worker create x node a.js --json", "go after '--'"],
  ["restart shop", "`portal restart --app shop`"],
  ["restart mailer", "if `portal status` lists mailer as an app"],
  ["restart shop/1", "`portal worker restart shop/1`"],
  ["stop shop.mailer", "`portal worker stop shop.mailer`"],
  ["worker create x --count 2 --modul", "Did you mean --module?"],
  ["worker create x --cont 2 -- node a.js", "Did you mean --count?"],
])("%s gets the hint: %s", async (line, hint) => {
  expect((await run(line.split(" "))).err).toContain(hint);
});

test.each([
  [["get"], 128, "get command needs one argument as key"],
  [["put", "a", "b", "c"], 128, "quote a value that contains spaces"],
  [["get", "a", "-w", "yaml"], 4, "unsupported output format"],
  [["put", "a", "b", "--ttl", "0"], 128, "not a positive duration"],
  [["put", "a", "b", "--ttl", "1d"], 128, "the largest unit is h"],
  [["put", "a", "b", "--ttl", "1m", "--lease", "1"], 128, "cannot be combined"],
  [["put", "a", "b", "--ttl", "1m", "--ignore-lease"], 128, "cannot be combined"],
  [["lease", "grant"], 128, "needs TTL argument"],
  [["lease", "revoke", "xyz"], 128, "expecting ID in Hex"],
  [["member", "add", "m2", "http://a:1"], 128, "did you mean --peer-urls=http://a:1"],
  [["completion", "fish"], 128, "supported shells are bash and zsh"],
  [["get", "a", "--limit", "x"], 128, "not a whole number"],
  [["get", "a", "--cert", "x"], 128, "--cert and --key must be given together"],
])("%j exits with code %d", async (argv, exitCode, message) => {
  const result = await run(argv);
  expect(result.err).toContain(message);
  expect(result.exitCode).toBe(exitCode);
});

test("rejects empty standard input as a value and explains how to store an empty value", async () => {
  const { exitCode, err } = await run(["put", "a"], { stdin: "" });
  expect(exitCode).toBe(128);
  expect(err).toContain("portal put key ''");
});

test("names the endpoint that refused the connection and suggests a remedy", async () => {
  const { exitCode, err } = await run(["get", "a", "--endpoints=127.0.0.1:1"]);
  expect(exitCode).toBe(1);
  expect(err).toBe(
    "Error: nothing is listening on 127.0.0.1:1\n" +
      "Hint: start a server with `portal server`, or pass its address with --endpoints\n",
  );
});

test("does not blame an unreachable endpoint when another one accepts the connection", async () => {
  const hangsUp = createServer((socket) => socket.end());
  await new Promise<void>((resolve) => hangsUp.listen(0, "127.0.0.1", resolve));
  const { port } = hangsUp.address() as AddressInfo;
  const { err } = await run([
    "get",
    "a",
    `--endpoints=127.0.0.1:1,127.0.0.1:${port}`,
    "--command-timeout=500ms",
  ]);
  hangsUp.close();
  expect(err).toMatch(/^Error: /);
  expect(err).not.toContain("nothing is listening");
});

test("completion scripts include commands, flags and values", async () => {
  for (const shell of ["bash", "zsh"]) {
    const { out } = await run(["completion", shell]);
    for (const word of ["keep-alive", "--print-value-only", "simple json fields table"]) {
      expect(out).toContain(word);
    }
  }
});

test("a group without a command shows its help", async () => {
  const { exitCode, out } = await run(["lease"]);
  expect(exitCode).toBe(0);
  expect(out).toContain("keep-alive <lease-id>");
});

test("rejects an invalid endpoint with the reason", async () => {
  const { exitCode, err } = await run(["get", "a", "--endpoints=ftp://x"]);
  expect(exitCode).toBe(1);
  expect(err).toContain('the scheme "ftp" is not supported; use http, https or unix');
});
