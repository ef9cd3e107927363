// A strictly typed program that uses what the third release added: RolledBackError, cancellable cache reads,
// exclusive listeners and more of grpc-js's experimental API.
import { CompactedError, RolledBackError } from "portal-kv";
import { type GetOptions, GroupCache } from "portal-kv/groupcache";
import { type GrpcListenOptions, GrpcServer, Status, StatusError } from "portal-kv/grpc";
import { experimental } from "portal-kv/grpc-js";
import type { Disk, ListenOptions, NetworkListenOptions } from "portal-kv/micro";

const rolledBack: CompactedError = new RolledBackError(7, "its revision went back");
const revision: number = rolledBack.compactRevision;
console.log(`${rolledBack.name}: ${rolledBack instanceof CompactedError} at ${revision}`);

const cache = await GroupCache.start({});
const names = cache.group("names", { load: (key) => key.toUpperCase() });
const patient: GetOptions = { signal: new AbortController().signal };
console.log(`groupcache: ${await names.getText("ann", patient)}`);
const aborted: GetOptions = { signal: AbortSignal.abort() };
const failure: unknown = await names.get("bob", aborted).catch((error: unknown) => error);
console.log(`cancelled: ${failure instanceof StatusError && failure.code === Status.CANCELLED}`);
await cache.close();

const listenOptions: GrpcListenOptions = { port: 0, exclusive: true };
const server = new GrpcServer();
console.log(`grpc: ${(await server.listen(listenOptions)).port > 0}`);
await server.close();

const exclusive: Pick<ListenOptions & NetworkListenOptions, "exclusive"> = { exclusive: false };
const disk: Pick<Disk, "modifiedAt"> = { modifiedAt: async () => 1_000 };
console.log(`micro: ${exclusive.exclusive} ${await disk.modifiedAt?.("file")}`);

const duration = experimental.parseDuration("1.5s");
const durationMs: number | null = duration && experimental.durationToMs(duration);
const port: number | undefined = experimental.splitHostPort("example.com:443")?.port;
console.log(`grpc-js: ${durationMs} ms, port ${port}`);
