// Boots Debian 13 under QEMU, which gives the memory limits a kernel with cgroup v2 and a machine
// whose memory may run out. The guest has no network, and runs out-of-memory/guest.sh unattended.
import { execFile, execFileSync } from "node:child_process";
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { beforeAll, expect, test } from "vitest";
import { needPackages } from "../../tools/debian-packages.mjs";
import { useFolder } from "../support/hooks.mjs";
import { debian13 } from "./debian-13.mjs";
import { buildDeb } from "./packaged.mjs";
import { packagesFor } from "./packages.mjs";

const folder = useFolder("out-of-memory");
let output;

beforeAll(async () => {
  needPackages(packagesFor.virtualMachine);
  const tree = join(folder, "tree");
  execFileSync("cp", ["-a", debian13(), tree]);
  cpSync(join(import.meta.dirname, "out-of-memory"), join(tree, "test"), { recursive: true });
  // Emulation is slow, so the packages are installed beforehand.
  const install = `${buildDeb(join(tree, "shared"), "1")} /opt/caddy_*.deb
    rm -r /shared; echo guest > /etc/hostname; echo 127.0.0.1 localhost guest > /etc/hosts
    systemctl disable caddy portal; systemctl enable /test/guest.service`;
  execFileSync("chroot", [tree, "sh", "-ec", install], { stdio: "pipe" });
  execFileSync("mkfs.ext4", ["-q", "-d", tree, join(folder, "disk.img"), "5G"]);
  const kernel = readdirSync(join(tree, "boot")).find((name) => name.startsWith("vmlinuz"));
  // With -icount, the guest's clock follows its instructions, so a busy host causes no timeouts.
  const flags = `-accel tcg -icount shift=0 -cpu Nehalem -m 1024 -nic none -display none -no-reboot
    -kernel tree/boot/${kernel} -serial file:console.log
    -drive file=disk.img,format=raw,if=none,id=disk,cache=unsafe -device nvme,drive=disk,serial=1`;
  const kernelFlags =
    "root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet panic=-1 mitigations=off systemd.mask=getty.target";
  const words = [...flags.split(/\s+/), "-append", kernelFlags];
  await promisify(execFile)("qemu-system-x86_64", words, { cwd: folder, timeout: 30 * 60_000 });
  output = readFileSync(join(folder, "console.log"), "utf8");
  console.log(output);
});

test.for([
  "a build and a release command may exceed the limit",
  "the services are protected, and apps are not",
  "an instance is killed at its limit",
  "an app without a limit is killed alone",
  "a build that exhausts the machine is killed alone",
  "an upgrade protects the running Caddy and forwarder",
])("%s", (check) => expect(output.match(/passed: .*/g) ?? []).toContain(`passed: ${check}`));
