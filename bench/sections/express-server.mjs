// Measures an Express app on a Portal server beside Redis (../support/express-workload.mjs).
import { freePorts } from "../../test/support/free-ports.mjs";
import { needPackages } from "../../tools/debian-packages.mjs";
import { prepare as prepareApp, setUpApps } from "../support/express-workload.mjs";
import { startRedis } from "../support/redis.mjs";

export { run } from "../support/express-workload.mjs";
export const title = "Sessions and rate limits in Express, on a server";
export const baseline = "Redis";
export const isConcurrent = true;

export function prepare() {
  needPackages({ "redis-server": "redis-server" });
  return prepareApp();
}

export function setUp(context) {
  return setUpApps(context, async (isBlocking) => {
    if (context.server.root) {
      const { pids, members } = await context.start({
        args: isBlocking ? ["--blocking-wal-writes"] : [],
      });
      return { args: ["portal", members[0].endpoint], pids };
    }
    const [port] = await freePorts(1);
    const { pids } = await startRedis(context, port);
    return { args: ["redis", `127.0.0.1:${port}`], pids };
  });
}
