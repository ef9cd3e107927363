// A worker thread for test/worker.process.test.ts. It reads its configuration and runs until it is
// stopped, without listening for the stop.
import { worker } from "portal-kv/worker";

console.log(worker.configuration.get("GREETING", "hello"));
setInterval(() => undefined, 1_000);
worker.ready();
