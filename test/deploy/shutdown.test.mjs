// Shuts down the upgraded server of version 0.3.0, and checks how its apps are stopped. The machine
// sees only cgroup v2, even on a host that also has v1.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { describe, test } from "vitest";
import { appPids, testUpgrade, useRecordedServer } from "./outages.mjs";
import { visit, withVisitor } from "./released-server.mjs";

const server = useRecordedServer({ cgroups: "cgroup2" });

describe("the upgrade", () => testUpgrade(server));

describe("shutdowns", () => {
  const { sh, until, boot } = server;
  const shutDown = async (script) => {
    await until("curl -sSf http://127.0.0.1:81");
    sh(`install -m 666 /dev/null /notes/order; ${script}`);
    await server.machine.powerOff();
    const order = readFileSync(server.notes, "utf8").trim().split("\n");
    await boot();
    return order;
  };

  test("a shutdown stops an app with its own signal, before its database", async () => {
    const database = `systemd-run --unit database -p Before=portal-agent.service \\
      -p 'ExecStopPost=sh -c "echo database >> /notes/order"' sleep infinity`;
    assert.deepEqual(await shutDown(database), ["SIGINT", "exited", "database"]);
  });

  test("the app gets its own signal even if the agent is not running", async () => {
    assert.deepEqual(await shutDown("systemctl stop portal-agent"), ["SIGINT", "exited"]);
    await until(visit);
  });

  test("a unit from the manual of 0.3.0 keeps the app at a restart, and stops it at a shutdown", async () => {
    const unit = `[Unit]\nAfter=portal.service\n[Service]\nEnvironmentFile=/etc/portal/setup/agent.env
      ExecStart=/usr/bin/portal agent --isolate-apps --data-dir /var/lib/portal-agent $DAEMON_ARGS
      Restart=always\nKillMode=process\nDelegate=cpu memory`;
    sh(`systemctl stop portal-apps; echo '${unit}' > /etc/systemd/system/portal-agent.service
      systemctl daemon-reload; systemctl start portal-agent`);
    await until(`portal worker start shop --wait; ${visit}`);
    const before = sh(appPids);
    await withVisitor(server, () => sh("systemctl restart portal-agent; sleep 5"));
    assert.equal(sh(appPids), before);
    assert.deepEqual(await shutDown(""), ["SIGINT", "exited"]);
  });
});
