// A strictly typed program that uses what the sixth release added: the choice to keep or drop hidden
// fields, a member's load by caller and prefix, the audit log, and sessions that are not touched.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import {
  type CallerLoad,
  type LoadOptions,
  type MemberLoad,
  Portal,
  type PrefixLoad,
  type TypedPutOptions,
  type TypedWriteOptions,
} from "portal-kv";
import { type BaseSessionStore, createSessionStore, type SessionStoreOptions } from "portal-kv/express-session";
import { z } from "zod";

const hourMs = 3_600_000;
const folder = String(process.argv[2]);
const auditLog = join(folder, "audit.log");
const portal = await Portal.start({ dataDir: join(folder, "member"), flags: { "audit-log": auditLog } });
const { client } = portal;

const users = client.typed("users/", z.object({ name: z.string() }));
const stored = async () => JSON.stringify((await client.get("users/1"))?.json(), ["name", "role"]);
await client.put("users/1", JSON.stringify({ name: "Ann", role: "admin" }));
const keep: TypedPutOptions = { hidden: "keep", timeoutMs: hourMs };
await users.put("1", { name: "Anna" }, keep);
console.log(`keep: ${await stored()}`);
const drop: TypedWriteOptions = { hidden: "drop" };
await users.update("1", (user) => ({ name: `${user?.name} B.` }), drop);
console.log(`drop: ${await stored()}`);

const loadOptions: LoadOptions = { windowMs: 60_000 };
const load: MemberLoad = await client.maintenance.load(loadOptions);
const prefixes: PrefixLoad[] = load.callers.flatMap((caller: CallerLoad) => caller.prefixes);
console.log(`load: ${load.onlyOwn} ${prefixes.some(({ writes }) => writes > 0)}`);

interface Session {
  readonly user: string;
}

/** Stands in for express-session's class of the same name. */
abstract class Store implements BaseSessionStore<Session> {
  abstract set(id: string, session: Session, callback: (error?: unknown) => void): void;

  createSession(_request: unknown, session: Session): Session {
    return { ...session };
  }
}

const sessionOptions: SessionStoreOptions = { ttlMs: hourMs, disableTouch: true };
const store = createSessionStore({ Store }, client, sessionOptions);
await promisify(store.set.bind(store))("42", { user: "ann" });
const before = await client.put("marker", "before");
await promisify(store.touch.bind(store))("42", { user: "ann" });
const after = await client.put("marker", "after");
console.log(`disableTouch: ${after.revision === before.revision + 1}`);

await portal.close();
console.log(`audit log: ${readFileSync(auditLog, "utf8").includes('"key":"users/1"')}`);
