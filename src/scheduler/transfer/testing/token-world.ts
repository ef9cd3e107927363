// A real store and a deploy port, without a planner or an agent. The token belongs to the app
// `shop`, and the operator has deployed `blog`. The helpers are bound, so tests can destructure them.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { expect } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { runCommandLine } from "../../../cli/cli.ts";
import { openDeployServer } from "../../../cli/server/deploy-server.ts";
import { testIo } from "../../../cli/testing/test-io.ts";
import { tokenClientOf } from "../../../cli/worker/saved-login.ts";
import { Client } from "../../../client/index.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { Portal } from "../../../portal.ts";
import { ClientStore } from "../../shared/store/client-store.ts";
import { textOf } from "../../shared/store/record.ts";
import type { Store } from "../../shared/store/store.ts";

export class TokenWorld {
  /** A temporary directory, for which `~/` stands in a command line. */
  home!: string;
  readonly clock = new ManualClock();
  /** `close` calls these in order. */
  readonly cleanups: (() => unknown)[] = [];
  portal!: Portal;
  /** The store as the operator sees it. */
  store!: Store;
  /** The store as the token sees it. */
  remote!: Store;
  token!: string;
  /** The directory that both apps were deployed from. */
  code!: string;

  async open(): Promise<void> {
    this.home = mkdtempSync(join(tmpdir(), "portal-token-"));
    this.cleanups.push(() => rmSync(this.home, { recursive: true }));
    this.portal = await Portal.start({ memory: true });
    const client = new Client({ endpoints: this.portal.endpoints });
    this.cleanups.push(
      () => client.close(),
      () => this.portal.close(),
    );
    this.store = new ClientStore(client);
    await this.openServer();
    this.token = await this.operate("token create shop");
    this.remote = await this.signIn(this.token);
    this.code = this.writeFiles("code", { "app.js": "first", ".env": "PASSWORD=hunter2" });
    const flags = `${this.code} --no-wait --secret-file ${this.code}/.env`;
    await this.operate(`worker deploy blog ${flags} --domain blog.test --port 8001 -- node app.js`);
    await this.succeed(`worker deploy shop ${flags} --domain shop.test --keep data -- node app.js`);
  }

  async close(): Promise<void> {
    for (const cleanup of this.cleanups) await cleanup();
  }

  /** Runs a command line, by default with the token. */
  readonly run = async (
    line: string,
    env: Record<string, string> = { PORTAL_TOKEN: this.token },
    stdin = "",
  ) => {
    const { io, out, err } = testIo({ env, stdin });
    const words = line.split(" ").map((word) => word.replace("~/", `${this.home}/`));
    return { exitCode: await runCommandLine(words, io), out: out().trim(), err: err() };
  };

  readonly succeed = async (...words: Parameters<TokenWorld["run"]>) => {
    const { exitCode, out, err } = await this.run(...words);
    expect(exitCode, err).toBe(0);
    return out;
  };

  /** Runs a command line as the operator, who connects to the store directly. */
  readonly operate = (line: string) =>
    this.succeed(line, { PORTAL_ENDPOINTS: this.portal.endpoints.join() });

  readonly writeFiles = (name: string, files: Record<string, string | Buffer>): string => {
    for (const [path, content] of Object.entries(files)) {
      mkdirSync(dirname(join(this.home, name, path)), { recursive: true });
      writeFileSync(join(this.home, name, path), content);
    }
    return `~/${name}`;
  };

  readonly signIn = async (token: string): Promise<Store> => {
    const client = await tokenClientOf(token, "the token");
    this.cleanups.unshift(() => client[Symbol.dispose]());
    return (await client.signIn()).store;
  };

  readonly openServer = async () => {
    const dependencies = { store: this.store, clock: this.clock, log: silentLogger };
    const server = await openDeployServer({ host: "127.0.0.1", port: 0 }, dependencies);
    this.cleanups.unshift(server.close);
    return server;
  };
}

/** Joins the keys and values under a prefix, so that a test can search them. */
export async function textUnder(store: Store, prefix: string): Promise<string> {
  return (await store.read([prefix])).entries.map((entry) => entry.key + textOf(entry)).join();
}
