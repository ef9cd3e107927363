// Tests the traffic between three servers: their certificates and tunnels, a power cut and a partition.
import assert from "node:assert/strict";
import { beforeAll, test } from "vitest";
import { useFolder } from "../support/hooks.mjs";
import { acme, curl, privateAddress, publicAddress } from "./cluster/data-centre.mjs";
import { useDataCentre } from "./cluster/use-data-centre.mjs";

const all = ["one", "two", "three"];
const limits = { failingMs: 5_000, slowestMs: 5_000 };

/** The apps listen only on loopback, so another server can reach them only through a tunnel. */
const server =
  'http.createServer((_, r) => r.end(os.hostname())).listen(process.env.PORT, "127.0.0.1")';
const command = ["node", "-e", server];
const apps = {
  shop: { static: { "/static": "public" }, processes: { web: { run: command, count: 2 } } },
  blog: { keep: ["uploads"], processes: { web: { run: command } } },
};

const centre = useDataCentre(useFolder("traffic"));

beforeAll(async () => {
  const one = await centre.addServer("one");
  one.sh(`portal setup --private-address ${privateAddress("one")} ${acme}`);
  for (const name of all.slice(1)) {
    const file = one.sh("cat /etc/portal/setup/join.env");
    (await centre.addServer(name)).sh(`portal setup --join - ${acme} <<'END'\n${file}\nEND`);
  }
  one.sh("portal agents drain one");
  for (const [name, fields] of Object.entries(apps)) {
    // The challenge reaches the youngest server, whereas the oldest one orders the certificate.
    centre.pointDomain(`${name}.example.com`, all.toReversed());
    const file = JSON.stringify({ app: name, domains: [`${name}.example.com`], ...fields });
    one.sh(`mkdir -p /srv/${name}/public; cd /srv/${name}; echo style > public/app.css
      cat > portal.yaml <<'END'\n${file}\nEND
      portal deploy`);
  }
  one.sh("portal agents drain one --off");
});

const visit = (name, host, path = "/") =>
  centre.machines.outside.until(
    `${curl} --resolve ${host}:443:${publicAddress(name)} https://${host}${path}`,
  );
const placesOf = (app) =>
  JSON.parse(centre.machines.one.sh(`portal worker show ${app} -w json`))
    .instances.filter(({ ready }) => ready)
    .map(({ agent }) => agent);
/** The next fault must not begin while a member is still catching up. */
const untilRecovered = (name) => centre.machines[name].until("portal endpoint health --cluster");
const withinLimits = async (path, action, slowestMs = limits.slowestMs) => {
  const report = await centre.withVisitors(`https://shop.example.com${path}`, all, action);
  console.log(JSON.stringify(report));
  assert.ok(
    report.failingMs <= limits.failingMs && report.slowestMs <= slowestMs,
    JSON.stringify(report),
  );
};

test("every server serves every app and its files, after one order for each name", async () => {
  for (const name of all) {
    assert.ok(all.includes(await visit(name, "shop.example.com")));
    assert.equal(await visit(name, "shop.example.com", "/static/app.css"), "style");
    assert.equal(await visit(name, "blog.example.com"), placesOf("blog")[0]);
  }
  assert.equal(centre.machines.outside.sh("journalctl --unit pebble | grep -c 'Added order'"), "2");
});

test("a server that is cut off and has no instance sends its visitors to the others", async () => {
  const cut = "one";
  const partition = async () => {
    centre.disconnect(cut, ["private"]);
    centre.machines.outside.sh("sleep 6");
    const plain = () => centre.machines.outside.sh(`${curl} http://${publicAddress(cut)}`);
    assert.throws(plain, /ended with 7/, "the server still accepts connections");
    centre.reconnect(cut);
    await visit(cut, "shop.example.com");
  };
  // The requests that arrive before the ports close wait up to 10 s for an instance.
  await withinLimits("/", partition, 10_000);
  await untilRecovered(cut);
});

test("a server that is cut off keeps serving a site of which it has an instance", async () => {
  const [cut] = placesOf("shop");
  await withinLimits("/", async () => {
    centre.disconnect(cut, ["private"]);
    centre.machines.outside.sh("sleep 6");
    assert.equal(await visit(cut, "shop.example.com"), cut);
    centre.reconnect(cut);
  });
  await untilRecovered(cut);
});

test("a server that is cut off reaches the other sites over the public network", async () => {
  const [holder] = placesOf("blog");
  const cut = placesOf("shop").find((name) => name !== holder);
  await untilRecovered(cut);
  centre.disconnect(cut, ["private"]);
  try {
    for (let count = 0; count < 3; count++) {
      const address = `blog.example.com:443:${publicAddress(cut)}`;
      const command = `${curl} --resolve ${address} https://blog.example.com/`;
      assert.equal(centre.machines.outside.sh(command), holder);
    }
  } finally {
    centre.reconnect(cut);
  }
  await untilRecovered(cut);
});

test("after a power cut, the others serve the site and replace its instance", async () => {
  const [lost] = placesOf("blog");
  await withinLimits("/static/app.css", async () => {
    await centre.cutPower(lost);
    const waits = `its data is on agent ${lost}, which is offline`;
    await centre.machines.one.until(`portal status --app blog | grep '${waits}'`);
    await centre.machines.one.until("portal worker start shop --wait");
    assert.deepEqual(
      placesOf("shop").map((name) => name !== lost),
      [true, true],
    );
  });
  await withinLimits("/", async () => {
    await centre.powerOn(lost);
    await visit(lost, "shop.example.com");
  });
});
