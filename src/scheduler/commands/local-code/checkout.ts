// Finds the Git commit of a directory that is being deployed, and the files in it that look secret.
// A deploy also works without Git or outside a repository.

import { posix } from "node:path";
import { runGit } from "../../../io/process/run-git.ts";
import type { GitCommit } from "../../shared/model/artifact.ts";

/** Files that are reported even if Git tracks them. */
const likelySecret = /(^|\/)(\.env[.-][^/]+|[^/]*\.env|id_(rsa|dsa|ecdsa|ed25519))$/i;
/** Files that are often harmless, so they are not reported if Git says that it does not ignore them. */
const possiblySecret = [
  /\.(pem|key|p8|p12|pfx|jks|keystore|tfvars|tfstate)$/i,
  /(^|\/)\.(envrc|npmrc|netrc|pypirc|pgpass|htpasswd|git-credentials|dev\.vars)$/i,
  /(secret|credential|service[-_]?account|adminsdk)[^/.]*([^/]*\.(json|ya?ml|toml|ini|txt))?$/i,
  /(^|\/)\.?secrets\/[^/]+$/i,
];
const harmless = /(^|\/)(node_modules|site-packages)\/|[.-](example|sample|template|dist)$/i;

/** Returns the checked-out commit. Changed or untracked files in the repository make it modified. */
export async function readCommit(directory: string): Promise<GitCommit | undefined> {
  const status = (await runGit(directory, ["status", "--porcelain=v2", "--branch"])) ?? "";
  const id = /^# branch\.oid ([0-9a-f]{40,64})$/m.exec(status)?.[1];
  return id === undefined ? undefined : { id, isModified: /^[12u?] /m.test(status) };
}

/** Returns those of the relative `paths` whose names suggest that they hold secrets. */
export async function findSecretFiles(directory: string, paths: string[]): Promise<string[]> {
  const own = paths.filter((path) => !harmless.test(path));
  const possible = own.filter((path) => possiblySecret.some((pattern) => pattern.test(path)));
  const output = await runGit(directory, ["check-ignore", "-z", "--stdin"], possible.join("\0"));
  const ignored = new Set(output?.split("\0") ?? possible);
  return own.filter((path) => likelySecret.test(path) || ignored.has(path));
}

/** Whether a file is so likely to be secret that it can be left out of the code without asking. */
export async function isIgnoredSecret(directory: string, path: string): Promise<boolean> {
  if (harmless.test(path)) return false;
  const ignores = (entry: string) => runGit(directory, ["check-ignore", "--", `./${entry}`]);
  // Outside a repository, such a file counts as ignored.
  if (likelySecret.test(path)) return (await ignores(path)) !== "";
  if (!possiblySecret.some((pattern) => pattern.test(path)) || !(await ignores(path))) return false;
  // Build output is ignored as a whole, and may contain code such as dist/secrets/index.js.
  const parent = posix.dirname(path);
  return /^(\.|\.?secrets)$/.test(parent) || !(await ignores(parent));
}
