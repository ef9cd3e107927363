// A strictly typed program that uses what the fifth release added: the four adapters, shared leases,
// a time to live for the keys that an update creates, and snapshots that need no leader.
import { promisify } from "node:util";
import { Portal, type PutOptions, type SnapshotOptions, type UpdateOptions } from "portal-kv";
import { PortalRateLimitStore, type RateLimitWindow } from "portal-kv/express-rate-limit";
import {
  type BaseSessionStore,
  createSessionStore,
  type SessionStoreMethods,
  type SessionStoreOptions,
} from "portal-kv/express-session";
import { KeyvPortal } from "portal-kv/keyv";
import { type PortalDriverOptions, portalDriver } from "portal-kv/unstorage";

const hourMs = 3_600_000;
const portal = await Portal.start({ dataDir: String(process.argv[2]) });
const { client } = portal;

const shared: PutOptions = { ttlMs: hourMs, sharesLease: true };
await client.put("code", "1234", shared);
console.log(`sharesLease: ${(await client.get("code"))?.lease !== 0n}`);

const initial: UpdateOptions = { initialTtlMs: hourMs, sharesLease: true };
const first = (await client.update("hits", () => "1", initial)).current;
const second = (await client.update("hits", () => "2", initial)).current;
console.log(`initialTtlMs: ${first?.lease !== 0n} ${first?.lease === second?.lease}`);

const withoutLeader: SnapshotOptions = { serializable: true };
let snapshotBytes = 0;
for await (const part of client.maintenance.snapshot(withoutLeader)) snapshotBytes += part.bytes.length;
console.log(`snapshot: ${snapshotBytes > 0}`);

const keyv = new KeyvPortal(client);
keyv.namespace = "pages";
await keyv.set("home", "hello", hourMs);
const pages: (string | undefined)[] = await keyv.getMany<string>(["home", "news"]);
const wasDeleted: boolean = await keyv.delete("home");
console.log(`keyv: ${pages[0]} ${pages[1]} ${wasDeleted} ${await keyv.has("home")}`);

const driverOptions: PortalDriverOptions = { ttlMs: hourMs };
const driver = portalDriver(client, driverOptions);
await driver.setItem("pages:home", "hello", { ttl: 600 });
const item: string | null = await driver.getItem("pages:home");
console.log(`unstorage: ${await driver.getKeys("pages:")} ${item}`);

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

const sessionOptions: SessionStoreOptions = { ttlMs: hourMs };
const store: SessionStoreMethods<Session> & Store = createSessionStore({ Store }, client, sessionOptions);
await promisify(store.set.bind(store))("42", { user: "ann" });
const sessions = await promisify(store.all.bind(store))();
console.log(`sessions: ${sessions?.map(({ id, user }) => `${id} ${user}`)}`);

const limits = new PortalRateLimitStore(client, "login");
limits.init({ windowMs: hourMs });
await limits.increment("ann");
const { totalHits, resetTime }: RateLimitWindow = await limits.increment("ann");
console.log(`rate limit: ${limits.prefix} ${totalHits} ${resetTime > new Date()}`);
await portal.close();
