import { mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test, vi } from "vitest";
import { copyDatabases } from "./copy-databases.ts";
import { isDatabase } from "./is-database.ts";

vi.mock("node:fs/promises", { spy: true });

const folder = mkdtempSync(join(tmpdir(), "portal-header-"));
afterAll(() => rmSync(folder, { recursive: true }));
const path = join(folder, "shop.db");
writeFileSync(path, Buffer.alloc(512));
const onLinux = test.runIf(process.platform === "linux");

onLinux("a file that the app has deleted or replaced with a link is no database", async () => {
  const stats = statSync(path);
  expect(await isDatabase(join(folder, "deleted"), stats)).toBe(false);
  symlinkSync(path, join(folder, "link"));
  expect(await isDatabase(join(folder, "link"), stats)).toBe(false);
});

onLinux(
  "a header that cannot be read fails the backup, which might save a torn database",
  async () => {
    const real = await vi.importActual<{ open: typeof open }>("node:fs/promises");
    vi.mocked(open).mockImplementation((name, ...rest) =>
      String(name).endsWith("shop.db")
        ? Promise.reject(Object.assign(new Error("too many open files"), { code: "EMFILE" }))
        : real.open(name, ...rest),
    );
    const places = { scratch: join(folder, "scratch"), agentFolder: folder };
    const source = { worker: "shop", directory: folder };
    const { failures } = await copyDatabases(source, join(folder, "copies"), places);
    expect(failures).toEqual([`cannot tell whether ${path} is a database: too many open files`]);
  },
);
