// Builds the root file system of Debian 13, for containers and for a virtual machine.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { homedir } from "node:os";
import { join } from "node:path";
import { needPackages } from "../../tools/debian-packages.mjs";
import { buildOnce } from "../support/build-once.mjs";
import { packagesFor } from "./packages.mjs";

const packages = [
  "systemd,systemd-sysv,passwd,dbus,udev,linux-image-cloud-amd64,tiny-initramfs",
  "libnss3-tools,media-types,pebble,openssl,iproute2,curl,procps,python3-venv,ca-certificates,libatomic1",
];
const flags = [
  "--variant=apt",
  `--include=${packages}`,
  `--customize-hook=chroot "$1" sh -c "cd /opt && apt-get download caddy"`,
  "trixie",
];

/** Returns the tree, which all checkouts share and must not change. Its /opt has Caddy's package. */
export function debian13() {
  const hash = createHash("sha256").update(flags.join()).digest("hex").slice(0, 12);
  return buildOnce(join(homedir(), `.cache/portal-tests/debian-13-${hash}`), (tree) => {
    needPackages(packagesFor.debian13);
    execFileSync("mmdebstrap", [...flags, tree], { stdio: "pipe" });
  });
}
