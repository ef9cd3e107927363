import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, describe, expect, it, vi } from "vitest";
import { z } from "zod";
import { createLogger } from "../../base/log/logger.ts";
import { patience } from "../../base/testing/patience.ts";
import { Portal } from "../../portal.ts";
import { Config } from "./config.ts";
import { fromEnvironment, fromFile, fromFlags, fromKeys } from "./sources.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-config-"));
afterAll(() => rmSync(folder, { recursive: true, force: true }));

function gatherLog() {
  const lines: string[] = [];
  const write = (line: string) => void lines.push(line);
  return { lines, log: createLogger({ level: "info", format: "json", write, now: () => 0 }) };
}

describe("layers", () => {
  it("reads UTF-8 and UTF-16 files with a byte order mark and rejects Latin-1", async () => {
    const path = join(folder, "saved.json");
    for (const encoding of ["utf8", "utf16le"] as const) {
      writeFileSync(path, '\ufeff{"name":\r\n"Zoë"}', encoding);
      await using config = await Config.open([fromFile(path)]);
      expect(config.get("name")).toBe("Zoë");
    }
    writeFileSync(path, '{"name": "Zoë"}', "latin1");
    await expect(Config.open([fromFile(path)])).rejects.toThrow("UTF-8");
  });

  it("logs an error and keeps the last values when the keys can no longer be watched", async () => {
    await using portal = await Portal.start({ memory: true });
    await portal.client.put("/app/name", "shop");
    const { lines, log } = gatherLog();
    await using config = await Config.open([fromKeys(portal.client, { prefix: "/app/" })], { log });
    await portal.client.put("/app/large", "x".repeat(1_100_000));
    await expect.poll(() => lines.join(""), patience).toContain("the keys under /app/");
    expect(config.get("name")).toBe("shop");
  });

  it("merges later sources over earlier ones", async () => {
    const path = join(folder, "layers.yaml");
    writeFileSync(path, "http:\n  port: 81\n  hosts: [a, b]\nname: from the file\n");
    const config = await Config.open([
      { http: { port: 80, maxBodyBytes: 10, isOpen: false, hosts: ["x"] }, name: "default" },
      fromFile(path),
      fromFile(join(folder, "missing.json"), { isOptional: true }),
      fromEnvironment("APP_", {
        APP_HTTP_MAX_BODY_BYTES: "20",
        APP_HTTP_HOSTS: "c, d",
        APP_NEW_THING: "007",
        OTHER: "no",
      }),
      fromFlags(["run", "--http-is-open", "--http.port=82", "--name", "me", "--", "--name=no"]),
    ]);
    expect(config.get("")).toEqual({
      http: { port: 82, maxBodyBytes: 20, isOpen: true, hosts: ["c", "d"] },
      name: "me",
      new: { thing: "007" },
    });
    expect(config.get("http.port", z.number())).toBe(82);
    expect(config.get("http.timeoutMs", z.number().default(5))).toBe(5);
    expect(() => config.get("name", z.number())).toThrow(/configuration of name is not valid/);
    expect(config.get("http.toString")).toBeUndefined();
    await config.close();
  });

  it("explains why a source is invalid", async () => {
    const path = join(folder, "wrong.json");
    writeFileSync(path, "{");
    await expect(Config.open([fromFile(path)])).rejects.toThrow(/wrong.json: /);
    writeFileSync(path, "[1]");
    await expect(Config.open([fromFile(path)])).rejects.toThrow(
      /expected an object at the top level/,
    );
    await expect(Config.open([fromFile(join(folder, "none.yaml"))])).rejects.toThrow(
      /does not exist/,
    );
    const schema = z.object({ port: z.number() });
    await expect(Config.open([{ port: "x" }], { schema })).rejects.toThrow(/port: /);
  });

  it("preserves dates, URLs and buffers as values", async () => {
    const values = { since: new Date(5), home: new URL("http://a.example"), key: Buffer.from("k") };
    const config = await Config.open([{ ...values, none: {} }, { none: { port: 1 } }]);
    expect(config.get("since")).toEqual(new Date(5));
    expect(config.get("home")).toBe(values.home);
    expect(config.get("key")).toBe(values.key);
    expect(config.get("none.port")).toBe(1);
    await config.close();
  });

  it("is not vulnerable to prototype pollution", async () => {
    const path = join(folder, "evil.json");
    writeFileSync(path, '{"__proto__": {"evil": 1}, "constructor": {"prototype": {"evil": 1}}}');
    const config = await Config.open([fromFile(path)]);
    expect(({} as { evil?: number }).evil).toBeUndefined();
    await config.close();
  });
});

describe("live updates", () => {
  it("reloads a file and keeps the last valid value", async () => {
    const path = join(folder, "live.yaml");
    writeFileSync(path, "port: 1");
    const { lines, log } = gatherLog();
    const config = await Config.open([fromFile(path, { checkMs: 5 })], {}, { log });
    const port = z.number();
    const seen: number[] = [];
    const watching = (async () => {
      for await (const value of config.watch("port", port)) seen.push(value);
    })();
    expect(config.get("port", port)).toBe(1);
    writeFileSync(path, "port: [");
    await vi.waitFor(() => expect(lines.join("")).toMatch(/cannot be read/), patience);
    writeFileSync(path, "port: no number");
    await vi.waitFor(() => expect(config.get("port")).toBe("no number"), patience);
    expect(config.get("port", port)).toBe(1);
    // The last valid value also applies to a new schema object.
    expect(config.get("port", z.number())).toBe(1);
    writeFileSync(path, "port: 2");
    await vi.waitFor(() => expect(seen).toEqual([1, 2]), patience);
    expect(config.get("port", port)).toBe(2);
    await config.close();
    await watching;
  });

  it("watches keys and ignores changes that violate the top-level schema", async () => {
    const portal = await Portal.start({ memory: true });
    const { client } = portal;
    await client.put("/config/app/http/port", "81");
    const schema = z.object({ http: z.object({ port: z.number() }) });
    const { lines, log } = gatherLog();
    const config = await Config.open(
      [{ http: { port: 80 } }, fromKeys(client, { prefix: "/config/app/" })],
      { schema },
      { log },
    );
    expect(config.get("http.port")).toBe(81);
    await client.put("/config/app/http/port", "many");
    await vi.waitFor(() => expect(lines.join("")).toMatch(/ignoring an invalid change/), patience);
    expect(config.get("http.port")).toBe(81);
    await client.put("/config/app/http", '{"port": 82}');
    await client.delete("/config/app/http/port");
    await vi.waitFor(() => expect(config.get("http.port")).toBe(82), patience);
    await client.delete("/config/app/http");
    await vi.waitFor(() => expect(config.get("http.port")).toBe(80), patience);
    await config.close();
    await portal.close();
  });
});
