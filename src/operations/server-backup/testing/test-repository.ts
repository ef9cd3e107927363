// An empty restic repository for tests. `restic init` calibrates its key derivation to half a second,
// which every call then spends. The key file here has the smallest scrypt parameters instead.

import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { RepositoryOptions } from "../restic.ts";

export const hasBackupPrograms = ["restic", "sqlite3", "setpriv"].every(
  (name) => !spawnSync(name, ["--help"]).error,
);

const keyFile =
  '{"kdf":"scrypt","N":16,"r":1,"p":1,"salt":"q2yq0cStltFSARzNEiSSJ2OZrSWoL+1/YnHpdD6xqV4lL5FwHLrZG8TDpL4fWccs7MdqS9rbLrM9OrEU5GsJWw==","data":"AuWPQkgrvPK312ClujgVKwcSV01ccJfrm7vQxVMNlfsC+Y3RZje+AJ+my6uT3z4qE5wlEqGbr9Olvz0mU/KEooanpzsPP+ioLm6HkpZzjFX/RzMBWFAc1E1B2fo+Q606OIaZ/MuIT3UIQh68lPGLnuLe0W0BInoiQDtWwGwjRpQel2q7VDEHlmwinSpMqKvtr8T4xQgnjglUP9pkkUXdjQ=="}';
const config =
  "atskIwhvU/fw62WYO0j0Zw+vfaP0NewJisGKNu+mdZGOYhiFCFs9FB7/w+nUEZ3cnti9yW+prCWPwr5HqY0KJydeHXa25XnO/gzVhN396PjCOWdCK+WsZeJLq6areYLpBE3d6KCUrcm3DzJSh9ZfmepOxaYTTG4/SGkzdfkSKfJO/JeeTVqtuCJw3kKboO4Cp5nnvHsO3/InKh8=";

/** Creates the repository in `folder`/repository, and returns the options that open it. */
export function createTestRepository(folder: string): RepositoryOptions {
  const location = join(folder, "repository");
  for (const name of ["data", "index", "keys", "locks", "snapshots"])
    mkdirSync(join(location, name), { recursive: true });
  writeFileSync(join(location, "config"), Buffer.from(config, "base64"));
  const id = createHash("sha256").update(keyFile).digest("hex");
  writeFileSync(join(location, "keys", id), keyFile);
  // Garbage collection takes a quarter of the CPU time of a short backup or check.
  const variables = { RESTIC_REPOSITORY: location, GOGC: "off" };
  return { location, variables, key: "key", cacheFolder: join(folder, "cache") };
}
