// Tests `portal ls` and `portal du` against a real etcd and against Portal.

import { writeFileSync } from "node:fs";
import { describe, expect, onTestFinished, test } from "vitest";
import { runCommandLine } from "../../src/cli/cli.ts";
import { testIo } from "../../src/cli/testing/test-io.ts";
import { Client, op } from "../../src/client/index.ts";
import { TestAuthority } from "../../src/store/config/testing/test-authority.ts";
import { freePorts } from "../support/free-ports.mjs";
import { cheapPasswords, serverKinds, startServerForTest, temporaryPaths } from "./fixtures.mjs";

const newPath = temporaryPaths("listing");

describe.each(serverKinds)("%s", (kind) => {
  async function start(args = [], ports = {}) {
    const { endpoint } = await startServerForTest(kind, {
      ...ports,
      args: [cheapPasswords, ...args],
    });
    const client = new Client({ endpoints: endpoint });
    onTestFinished(() => client.close());
    const run = async (...argv) => {
      const { io, out, err } = testIo({ env: { PORTAL_ENDPOINTS: endpoint } });
      return { code: await runCommandLine(argv, io), out: out(), err: err() };
    };
    return {
      client,
      run,
      json: async (...argv) => JSON.parse((await run(...argv, "-w", "json")).out),
    };
  }

  test("lists and measures one level", async () => {
    const { client, run, json } = await start();
    expect(await json("ls")).toMatchObject({ entries: [], revision: 1 });
    expect(await json("du")).toMatchObject({ entries: [], database: { hasHistory: false } });
    for (const key of [
      "/r/",
      "/r/a",
      "/r/a/1",
      "/r/\x1b[1m\n",
      "/r/\xff/\xff",
      "s:1:x",
      "\xff\xff",
    ]) {
      await client.put(Buffer.from(key, "latin1"), "v");
    }
    for (let txn = 0; txn < 10; txn++) {
      const puts = Array.from({ length: 100 }, (_, at) => op.put(`/r/big/${txn}/${at + 100}`, "v"));
      await client
        .txn()
        .do(...puts)
        .commit();
    }
    expect(await run("ls")).toEqual({ code: 0, out: "/r/\ns:1:x\n\\xff\\xff\n", err: "" });
    expect((await run("ls", "/r/")).out).toBe(
      "/r/\n/r/\\x1b[1m\\x0a\n/r/a\n/r/a/\n/r/big/\n/r/\\xff/\n",
    );
    expect((await run("ls", "/r/\\xff/")).out).toBe("/r/\\xff/\\xff\n");
    expect((await run("ls", "s:", "--separator", ":")).out).toBe("s:1:\n");
    expect(await run("ls", "/r")).toMatchObject({
      out: "/r/\n",
      err: 'End the prefix with "/" to look inside /r/\n',
    });
    expect((await json("ls", "/r/a")).entries).toEqual([
      { kind: "key", key: "/r/a" },
      { kind: "folder", key: "/r/a/" },
    ]);
    expect(await json("du", "/r/", "--limit", "1")).toMatchObject({
      entries: [{ kind: "folder", key: "/r/big/", keys: 1_000, bytes: 13_000 }],
      others: { entries: 5 },
      total: { keys: 1_005 },
      database: { hasHistory: true },
    });
    expect((await run("du", "\\xff")).out).toContain("other keys, history and overhead");
    for (const bad of [["a", "b"], ["a\\q"], ["--separator="], ["--limit=0"]]) {
      expect(await run("du", ...bad)).toMatchObject({ code: 128, out: "" });
    }
  });

  test("a full quota leads to du, whose remedies make room", async () => {
    const { client, run, json } = await start([
      // Free pages can take over half of etcd's quota, and the history must still reach 1 MB.
      "--quota-backend-bytes=4000000",
      "--backend-batch-limit=1",
    ]);
    const fill = async () => {
      for (;;) await client.put("app/page", Buffer.alloc(100_000));
    };
    await expect(fill()).rejects.toMatchObject({ reason: "noSpace" });
    await expect.poll(async () => (await run("du")).out).toContain("`portal alarm disarm`");
    expect((await run("put", "a", "b")).err).toContain("`portal du`");
    expect((await run("cluster", "health")).out).toContain("`portal du`");
    expect((await run("ls")).out).toBe("app/\n");
    const { out, err } = await run("du");
    expect(out).toMatch(/100 kB +live data/);
    expect(err).toContain("MB of history in app/");
    await run(.../MB +history and storage overhead +`portal (.*)`/.exec(out)[1].split(" "));
    expect((await run("du")).out).toContain("the history is compacted already");
    await run("defrag", "--cluster");
    expect((await json("du")).database.remainderBytes).toBeLessThan(200_000);
    await run("alarm", "disarm");
    await client.put("a", "b");
  });

  test("a user sees exactly the readable keys, with a password, a JWT or a certificate", async () => {
    const authority = await TestAuthority.create("ca");
    const pair = await authority.issue("ann");
    const [ca, cert, key] = [authority.cert, pair.cert, pair.key].map((pem) => {
      const path = newPath("pem");
      writeFileSync(path, pem);
      return path;
    });
    const [plain, secure, peerPort] = await freePorts(3);
    const { client, run, json } = await start(
      [
        `--auth-token=jwt,priv-key=${key},sign-method=HS256`,
        `--listen-client-urls=http://127.0.0.1:${plain},https://127.0.0.1:${secure}`,
        "--client-cert-auth",
        `--trusted-ca-file=${ca}`,
        `--cert-file=${cert}`,
        `--key-file=${key}`,
      ],
      { port: plain, peerPort },
    );
    for (const name of ["a/1", "a/10", "a/2", "a/3", "b/1", "c/1", "c/2", "d/1", "z"])
      await client.put(name, "");
    for (const name of ["b/1", "c/2"]) await client.put(name, "");
    const { auth } = client;
    for (const name of ["root", "ann"]) {
      await auth.userAdd(name, { password: "pw" });
      await auth.roleAdd(name);
      await auth.userGrantRole(name, name);
    }
    for (const keys of [
      "a/1",
      "a/3",
      { prefix: "c/" },
      { from: "c/2", to: "d" },
      "d/0",
      { from: "y" },
    ]) {
      await auth.roleGrantPermission("ann", "read", keys);
    }
    await auth.roleGrantPermission("ann", "write", { prefix: "b/" });
    await auth.enable();
    const logins = [
      ["--user=ann:pw"],
      [`--auth-jwt-token=${await auth.authenticate("ann", "pw")}`],
      [
        `--endpoints=https://127.0.0.1:${secure}`,
        `--cacert=${ca}`,
        `--cert=${cert}`,
        `--key=${key}`,
      ],
    ];
    for (const login of logins) {
      const err = "Only the keys that you may read are included.\n";
      expect(await run("ls", ...login)).toEqual({ code: 0, out: "a/\nc/\nz\n", err });
      expect((await run("ls", "a/", ...login)).out).toBe("a/1\na/3\n");
      expect(await json("du", "--history", ...login)).toMatchObject({
        isRestricted: true,
        total: { keys: 5 },
        history: { bytes: 3, isComplete: true },
      });
      expect((await run("du", "c/", ...login)).out).toContain("other keys, history and overhead");
      expect(await run("ls", "b/", ...login)).toMatchObject({
        code: 1,
        err: expect.stringContaining("permission denied"),
      });
    }
  });
});
