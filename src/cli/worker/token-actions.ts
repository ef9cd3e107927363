// Implements `portal token`, `portal login` and `portal logout`.

import { dirname } from "node:path";
import { UsageError } from "../../base/operation-error.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { makeDurableFolder } from "../../io/disk/durable-folder.ts";
import { writeTextFile } from "../../io/disk/text-file.ts";
import {
  createToken,
  listTokens,
  revokeToken,
} from "../../scheduler/commands/tokens/deploy-tokens.ts";
import { archiveSecrets, findRemains } from "../../scheduler/commands/workers/app-remains.ts";
import { isImportedSecret } from "../../scheduler/shared/changes/import-secrets.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import { plainTable } from "../output/plain-table.ts";
import { askSecret } from "../terminal/ask-password.ts";
import { readLines } from "../terminal/cli-io.ts";
import { loginPath, tokenClientOf } from "./saved-login.ts";
import { explainControlError, onlyName, withOperator } from "./scheduler-run.ts";

interface CreateFlags {
  readonly allApps?: boolean;
  readonly join?: boolean;
  readonly address?: string;
  readonly expires?: number;
}

export async function create(run: CommandRun, words: string[], flags: CreateFlags): Promise<void> {
  const { allApps, join: joins, address, expires: ttlMs } = flags;
  if ([...words, allApps, joins].filter((choice) => choice !== undefined).length !== 1)
    throw new UsageError(
      "specify either one app or --all-apps or --join",
      "portal token create shop",
    );
  const [app = null] = words;
  const { id, token, expiresAt } = await withOperator(run, async (author) => {
    if (await author.store.allowsAnonymous())
      run.cli.note(
        "Warning: until you enable authentication in the store, any app can bypass a token's limits.",
      );
    const created = await createToken(author, app, { address, joins, ttlMs });
    if (app !== null) await withholdRemains(run, author.store, app);
    return created;
  });
  if (run.isJson) return run.printJson({ id, app, token, expiresAt });
  const expiry = expiresAt ? `, and expires at ${new Date(expiresAt).toISOString()}` : "";
  const use = joins
    ? "Pass it to `portal setup --join -` on the new server. It gives access to every app and secret."
    : "Pass it to `portal login`, or set PORTAL_TOKEN. Then run `portal init` and `portal deploy` in the project.";
  run.cli.note(
    `Created token ${id} for ${app ?? (joins ? "new servers" : "all apps")}. It is shown only once${expiry}. ${use}`,
  );
  await run.printText(token);
}

/** `portal worker delete` leaves secrets and data behind, and the new token may be someone else's. */
async function withholdRemains({ cli }: CommandRun, store: Store, app: string): Promise<void> {
  const { workers, secrets, data, users } = await findRemains(store, app);
  if (workers.length > 0) return;
  // Any other key may be one that the operator has prepared for the new app.
  const imported = secrets.filter(({ key }) => isImportedSecret(key));
  const isMoved = imported.length > 0 && users.length === 0;
  if (isMoved)
    cli.note(
      `Moved the secrets of the deleted app ${app} to ${await archiveSecrets(store, app, imported)}, where no token can read them.`,
    );
  const others = (await listTokens(store)).filter((token) => token.app === app).length - 1;
  if (others > 0)
    cli.note(
      `Warning: ${app} has no workers, but it has ${others} earlier token${others === 1 ? "" : "s"}. Check \`portal token list\`, and run \`portal token revoke ID\` for any token that should not reach this app.`,
    );
  const shared = [
    secrets.length > (isMoved ? imported.length : 0) && `the keys under secrets/${app}`,
    data.length > 0 && `the kept data of ${data.join(", ")}`,
  ].filter(Boolean);
  if (shared.length > 0)
    cli.note(
      `Warning: ${app} has no workers, but the token shares ${shared.join(" and ")}. If those belong to an earlier app, run \`portal destroy --app ${app} --delete-data\` and create another token.`,
    );
}

export async function list(run: CommandRun): Promise<void> {
  const tokens = await withOperator(run, ({ store }) => listTokens(store));
  if (run.isJson) return run.printJson({ tokens });
  const rows = tokens.map(({ id, app, createdAt, createdBy, expiresAt, joins }) => {
    const expiry = expiresAt === undefined ? "never" : new Date(expiresAt).toISOString();
    const scope = app ?? (joins ? "(join)" : "(all)");
    return [id, scope, new Date(createdAt).toISOString(), createdBy, expiry];
  });
  await run.cli.print(plainTable(["ID", "APP", "CREATED", "BY", "EXPIRES"], rows, run.screen));
}

export async function revoke(run: CommandRun, words: string[]): Promise<void> {
  const id = onlyName(words, "token id", "`portal token list` shows the ids");
  await withOperator(run, ({ store }) => revokeToken(store, id));
  await (run.isJson ? run.printJson({ id }) : run.printText(`token ${id}: revoked`));
}

export async function login(run: CommandRun, words: string[]): Promise<void> {
  const { io } = run.cli;
  const path = loginPath(run);
  if (!path) throw new UsageError("cannot save the login: HOME is not set", "use PORTAL_TOKEN");
  let text = words.join(" ");
  if (!text && io.stdin.isTTY) text = await askSecret(io, "Token: ");
  else if (!text) for await (const line of readLines(io.stdin)) text += line;
  using client = await tokenClientOf(text, "the input", path);
  const { store } = await client.signIn().catch(explainControlError);
  await makeDurableFolder(systemDisk, dirname(path));
  await writeTextFile(systemDisk, path, `${text.trim()}\n`, { durable: true });
  await run.printText(`Logged in to ${client.address} for ${store.app ?? "all apps"}.`);
}

export async function logout(run: CommandRun): Promise<void> {
  const path = loginPath(run);
  if (path) await systemDisk.remove(path);
  await run.printText("Logged out. The token stays valid until it is revoked.");
}
