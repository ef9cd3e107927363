import { expect, onTestFinished, test } from "vitest";
import { freePorts } from "../../../../test/support/free-ports.mjs";
import { AuthFixture } from "../../../store/server/testing/auth-fixture.ts";
import { runCommandLine } from "../../cli.ts";
import { portalVersion } from "../../context/versions.ts";
import { testIo } from "../../testing/test-io.ts";

test("a member's release is in the status and a metric, while etcd's fields keep their version", async () => {
  const [url = "", httpUrl = ""] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  // The release must be known although the advertised URL serves no metrics.
  const fixture = await AuthFixture.start({
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "listen-client-http-urls": httpUrl,
  });
  onTestFinished(() => fixture.close());
  let isTTY = false;
  const status = async (...flags: string[]) => {
    const { io, out } = testIo({ env: { PORTAL_ENDPOINTS: url, NO_COLOR: "1" }, isTTY });
    const limits = ["--dial-timeout=1m", "--command-timeout=1m"];
    await runCommandLine(["cluster", "status", ...limits, ...flags], io);
    return out();
  };
  const release = `Portal ${portalVersion}`;
  for (const format of ["simple", "table", "fields"])
    expect(await status("-w", format)).not.toMatch(/release|Portal/i);
  expect(await status("--releases")).toMatch(new RegExp(`RELEASE\n.* ms  ${release}\n`));
  expect(JSON.parse(await status("-w=json")).members).toMatchObject([
    { release, version: "3.7.3" },
  ]);
  isTTY = true;
  expect(await status("-w=table")).toContain(`release of default: ${release}\n`);
  const metrics = await (await fetch(`${httpUrl}/metrics`)).text();
  expect(metrics).toContain(`portal_build_info{version="${portalVersion}"} 1`);
  expect(metrics).toContain('etcd_server_version{server_version="3.7.3"} 1');
});
