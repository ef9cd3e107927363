import { expect, test } from "vitest";
import { checkBackupPrograms } from "./backup-programs.ts";

function check(restic: string | undefined, sqlite3: string | undefined): Promise<void> {
  return checkBackupPrograms(async ([program]) => {
    const output = program === "restic" ? restic : sqlite3;
    return { exitCode: output === undefined ? 127 : 0, output: output ?? "", errors: "" };
  });
}

test.each([
  ["restic 0.14.0 compiled with go1.19.8 on linux/amd64", "3.37.2 2022-01-06 13:25:41 872ba256"],
  ["restic 1.0.0-dev (compiled manually) compiled with go1.30.1", "3.100.0 2030-01-01 (64-bit)"],
])("%s and sqlite3 %s suffice", async (restic, sqlite3) => {
  await expect(check(restic, sqlite3)).resolves.toBeUndefined();
});

test("every program that is missing or too old is named", async () => {
  await expect(check("restic 0.9.6 compiled with go1.15.9", undefined)).rejects.toThrow(
    "restic 0.9.6 is older than 0.14, and sqlite3 is not installed",
  );
  await expect(check("restic 0.18.1", "3.34.1 2021-01-20")).rejects.toThrow(
    "but sqlite3 3.34.1 is older than 3.37",
  );
});
