import { expect, test } from "vitest";
import { runCommandLine } from "./cli.ts";
import { translateEtcdTool } from "./etcd-tools.ts";
import { testIo } from "./testing/test-io.ts";

async function run(line: string) {
  const { io, out, err } = testIo();
  const exitCode = await runCommandLine(line.split(" "), io);
  return { exitCode, out: out(), err: err() };
}

test.each(["etcdctl", "etcdutl"])("%s prints its version as etcd's tool does", async (tool) => {
  const { exitCode, out } = await run(`${tool} -w simple version`);
  expect(exitCode).toBe(0);
  expect(out).toMatch(new RegExp(`^${tool} version: 3\\.7\\.\\d+\\nAPI version: 3\\.7\\n$`));
});

test("etcdctl runs portal's commands", async () => {
  expect((await run("etcdctl options")).out).toContain("--endpoints");
  expect((await run("etcdctl put")).exitCode).toBe(128);
});

test("etcdctl drops the flags that tune etcd's client, but not a command's arguments", () => {
  const line = "--keepalive-time 1s put --max-recv-bytes=9 -- --keepalive-time 2s";
  const argv = ["put", "--", "--keepalive-time", "2s"];
  expect(translateEtcdTool("etcdctl", line.split(" "), {})).toEqual({ argv, env: {} });
});

test("etcdutl drops its lock timeout, and ignores etcdctl's variables", () => {
  const env = { ETCDCTL_WRITE_OUT: "json", TMPDIR: "/scratch" };
  const expected = { argv: ["snapshot", "status", "a.db"], env: { TMPDIR: "/scratch" } };
  for (const line of ["--timeout 5s snapshot status a.db", "snapshot status --timeout=5s a.db"])
    expect(translateEtcdTool("etcdutl", line.split(" "), env)).toEqual(expected);
});

test.each([
  ["defrag --data-dir data", "does not support defrag"],
  ["hashkv a.db", "does not support hashkv"],
  ["del --prefix a", "unknown command 'del'"],
])("etcdutl refuses `%s` instead of sending it to a member", (line, message) => {
  expect(() => translateEtcdTool("etcdutl", line.split(" "), {})).toThrow(message);
});

test("a refusal names the alternative", async () => {
  const { exitCode, err } = await run("etcdutl hashkv a.db");
  expect(exitCode).toBe(1);
  expect(err).toContain("Hint: use `etcdctl endpoint hashkv`");
});
