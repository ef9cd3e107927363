// Tests that commands use the default endpoint only if the user has named no other address. The
// clients make no calls, so they never connect.

import { Command } from "commander";
import { expect, test, vi } from "vitest";
import { silentLogger } from "../../base/log/logger.ts";
import { discover } from "../server/proxy-command.ts";
import { commonProxyFlags, parseProxyFlags } from "../server/proxy-flags.ts";
import { testIo } from "../testing/test-io.ts";
import { Cli, CommandRun } from "./command-run.ts";

vi.mock("../../io/dns/srv-lookup.ts", () => ({
  lookUpSrv: async () => [{ host: "plain.shop", port: 1, priority: 0, weight: 0, secure: false }],
}));

function runWith(env: Record<string, string>): Promise<CommandRun> {
  return CommandRun.of(new Cli(testIo({ env }).io, []), new Command());
}

const endpointsOf = (run: CommandRun) => run.withClient(async ({ endpoints }) => endpoints);

test.each([
  "ETCDCTL_ENDPOINT",
  "PORTAL_ENDPOINT",
  "PORTAL_HOSTS",
  "ETCDCTL_PEERS",
  "portal_endpoints",
])("%s fails only the commands that would connect to the default", async (name) => {
  const run = await runWith({ [name]: "prod:2379" });
  await expect(endpointsOf(run)).rejects.toThrow(name);
  const same = run.forCluster(run.globals.endpoints, run.globals);
  await expect(endpointsOf(same)).rejects.toThrow(name);
  expect(await endpointsOf(run.forCluster(["a:1"], run.globals))).toEqual(["a:1"]);
  const named = await runWith({ [name]: "prod:2379", ETCDCTL_ENDPOINTS: "a:1" });
  expect(await endpointsOf(named)).toEqual(["a:1"]);
});

test("variables that name no endpoint, such as Kubernetes' service links, are ignored", async () => {
  const run = await runWith({
    PORTAL_PORT: "tcp://10.0.0.1:2379",
    PORTAL_PORT_2379_TCP_ADDR: "10.0.0.1",
    PORTAL_SERVICE_HOST: "10.0.0.1",
    PORTAL_DASHBOARD_URL: "http://dashboard",
    PORTAL_URL: "https://customers.example",
    PORTAL_ENDPOINT: "",
    ETCDCTL_ENDPOINT: "http://localhost:2379",
    HOST: "shop",
  });
  expect(await endpointsOf(run)).toEqual(["127.0.0.1:2379"]);
});

test("a command whose discovery accepts no record falls back only to given endpoints", async () => {
  const anyRecord = { ETCDCTL_DISCOVERY_SRV: "shop" };
  expect(await endpointsOf(await runWith(anyRecord))).toEqual(["http://plain.shop:1"]);
  const onlyTls = { ...anyRecord, ETCDCTL_INSECURE_DISCOVERY: "false" };
  await expect(endpointsOf(await runWith(onlyTls))).rejects.toThrow("shop");
  const named = await runWith({ ...onlyTls, PORTAL_ENDPOINTS: "a:1" });
  expect(await endpointsOf(named)).toEqual(["a:1"]);
});

test("a proxy whose discovery accepts no record falls back only to given endpoints", async () => {
  const discoverWith = (...more: string[]) => {
    const flags = parseProxyFlags(commonProxyFlags, ["start", "--discovery-srv=shop", ...more]);
    return discover(flags as Exclude<typeof flags, "help">, silentLogger);
  };
  await expect(discoverWith()).rejects.toThrow("shop");
  expect(await discoverWith("--endpoints=a:1")).toEqual([]);
  expect(await discoverWith("--insecure-discovery")).toHaveLength(1);
});
