// The smoke test in TypeScript. It fails to compile if an entry point is untyped or typed as `any`.
import { Portal } from "portal-kv";

type Typed<Value> = 0 extends 1 & Value ? never : true;
export const typed: [
  Typed<typeof Portal>,
  Typed<typeof import("portal-kv/frames").StatusError>,
  Typed<typeof import("portal-kv/groupcache").GroupCache>,
  Typed<typeof import("portal-kv/grpc").Channel>,
  Typed<typeof import("portal-kv/grpc-js").Server>,
  Typed<typeof import("portal-kv/micro").PortalRegistry>,
  Typed<typeof import("portal-kv/worker").worker>,
] = [true, true, true, true, true, true, true];

void Portal.start({ memory: true }).then(async (portal) => {
  const watcher = portal.client.watch("greeting");
  await watcher.ready;
  await portal.client.put("greeting", "hello");
  const found = await portal.client.get("greeting");
  for await (const { kv } of watcher) {
    console.log(`got ${found?.text}, saw ${kv.text}`);
    break;
  }
  await portal.close();
});
