// The scenario that ends every run. It inspects the node, and sends no packet.
import assert from "node:assert/strict";
import { accessSync, constants } from "node:fs";
import { root } from "../../../tools/support.mjs";
import { eventually, run } from "./cluster.mjs";

const ip = async (...words) =>
  JSON.parse((await run("ip", ["-json", "-details", ...words])).stdout);

async function checkNetwork() {
  const pods = (await ip("netns", "list-id")).filter(({ name }) => name?.startsWith("cni-"));
  for (const { ifname, linkinfo, flags, link_netnsid: peer } of await ip("link")) {
    // Some kernels add idle tunnel devices to every namespace.
    if (ifname === "lo" || !flags.includes("UP")) continue;
    assert.ok(["bridge", "veth"].includes(linkinfo?.info_kind), `${ifname} is not virtual`);
    const endsInside = peer === undefined || pods.some(({ nsid }) => nsid === peer);
    assert.ok(endsInside, `${ifname} leads out of the node`);
  }
  for (const route of await ip("route", "show", "table", "all"))
    assert.equal(route.gateway, undefined, `the route to ${route.dst} has a gateway`);
}

export const steps = {
  // A pod's link can briefly outlive the name of its namespace.
  "no link or route leads out of the node": () => eventually(checkNetwork, 10_000),
  "the host's files and sysctls are read-only in the node": () => {
    for (const path of ["/", "/usr", root, "/sys/module", "/proc/sys/vm/swappiness"])
      assert.throws(() => accessSync(path, constants.W_OK), { code: "EROFS" }, path);
  },
};
