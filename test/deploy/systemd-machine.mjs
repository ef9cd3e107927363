// Boots this machine's systemd as process 1 of a runc container, in which packages can be installed.
// /usr, /etc and dpkg's database are overlays, so no change reaches the real file system. The
// container has only loopback, and none of the machine's units or generators.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  mkdirSync,
  openSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { onExit } from "../support/on-exit.mjs";
import { retry } from "../support/until.mjs";

const units = "/usr/lib/systemd/system";
const capabilities =
  "CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETGID SETPCAP SETUID SYS_ADMIN SYS_CHROOT SYS_PTRACE"
    .split(" ")
    .map((name) => `CAP_${name}`);
/** The defaults of 2 s and 5 s are too short for a busy machine. */
const clientTimeouts = ["ETCDCTL_DIAL_TIMEOUT=30s", "ETCDCTL_COMMAND_TIMEOUT=30s"];
const targets = {
  "sysinit.target": "Wants=systemd-journald.service",
  "basic.target": "Requires=sysinit.target\nAfter=sysinit.target\nWants=timers.target",
  "timers.target": "",
  "multi-user.target": "Requires=basic.target\nAfter=basic.target\nAllowIsolate=yes",
  "network-online.target": "",
  "shutdown.target": "",
};
const copiedUnits = [
  ...["systemd-journald.service", "systemd-journald.socket"],
  ...["poweroff.target", "systemd-poweroff.service", "final.target", "umount.target"],
];

/** A container would otherwise share the real machine's boot ID, and keep it across a reboot. */
const boot = `cd /proc/sys/kernel/random; cat uuid > /run/boot-id; mount --bind /run/boot-id boot_id
  cd /; exec /usr/lib/systemd/systemd --unit=multi-user.target`;

/**
 * Boots the container, with the files that an earlier one has left in `folder`. Its host name is that
 * directory's name. `shared` maps paths in the container to directories that appear there read-only.
 * `cgroups` is the type of the cgroup file system. The default follows the host. `system` is the
 * root directory of the distribution to boot. The container is removed when this process exits in any way.
 */
export async function bootMachine(folder, shared, cgroups = "cgroup", system = "/") {
  const id = `portal-systemd-${process.pid}-${basename(folder)}`;
  const log = join(folder, "console.log");
  writeFileSync(
    join(folder, "config.json"),
    JSON.stringify(specOf(folder, shared, id, cgroups, system)),
  );
  const output = openSync(log, "w");
  const child = spawn("runc", ["run", "--bundle", folder, id], {
    stdio: ["ignore", output, output],
  });
  const exited = once(child, "exit");
  const removal = onExit(["runc", "delete", "--force", id]);

  /** Runs a shell script, and returns its standard output and error. Throws if it fails. */
  const sh = (script) => {
    const words = ["exec", id, "/bin/sh", "-ec", `exec 2>&1\n${script}`];
    const { status, stdout, stderr } = spawnSync("runc", words, {
      encoding: "utf8",
      timeout: 600_000,
    });
    if (status !== 0) throw new Error(`\`${script}\` ended with ${status}: ${stdout}${stderr}`);
    return stdout.trim();
  };
  /** Repeats a script until it succeeds. */
  const until = async (script) => {
    const result = await retry(() => (child.exitCode === null ? sh(script) : undefined), 150_000);
    if (result === undefined) throw new Error(`systemd exited: ${readFileSync(log, "utf8")}`);
    return result;
  };
  const close = async () => {
    removal.run();
    await exited;
  };
  /** Shuts the machine down in order, whereas `close` resembles a crash. */
  const powerOff = async () => {
    sh("systemctl start --no-block --job-mode=replace-irreversibly poweroff.target");
    const isLate = await Promise.race([
      exited.then(() => false),
      sleep(150_000, true, { ref: false }),
    ]);
    await close();
    if (isLate) throw new Error("the machine did not shut down");
  };
  await until("systemctl is-active multi-user.target");
  // Images that are built for containers forbid packages to start services.
  sh("rm -f /usr/sbin/policy-rc.d /etc/dpkg/dpkg.cfg.d/*");
  const { pid } = JSON.parse(execFileSync("runc", ["state", id]));
  return { sh, until, close, powerOff, pid };
}

function specOf(folder, shared, id, cgroups, system) {
  const made = (name) => {
    mkdirSync(join(folder, name), { recursive: true });
    return join(folder, name);
  };
  const overlay = (path) => ({
    destination: path,
    type: "overlay",
    source: "overlay",
    options: [
      `lowerdir=${join(system, path)}`,
      `upperdir=${made(`upper${path}`)}`,
      `workdir=${made(`work${path}`)}`,
    ],
  });
  const bind = (destination, source, mode = "rw") => ({
    destination,
    type: "bind",
    source,
    options: ["bind", mode],
  });
  const empty = (path) => bind(path, made(`empty${path}`));
  const special = (destination, type, ...options) => ({ destination, type, source: type, options });

  for (const name of ["bin", "sbin", "lib", "lib64"]) {
    rmSync(join(made("rootfs"), name), { force: true });
    symlinkSync(`usr/${name}`, join(made("rootfs"), name));
  }
  for (const name of ["log", "cache"]) made(`rootfs/var/${name}`);
  for (const [name, lines] of Object.entries(targets))
    writeFileSync(join(made("units"), name), `[Unit]\nDefaultDependencies=no\n${lines}\n`);
  for (const name of copiedUnits)
    copyFileSync(join(system, units, name), join(folder, "units", name));
  writeFileSync(join(made("upper/etc"), "hostname"), basename(folder));
  const hardFileLimit = Number(execFileSync("sh", ["-c", "ulimit -Hn"]));

  return {
    ociVersion: "1.0.2",
    root: { path: "rootfs" },
    process: {
      user: { uid: 0, gid: 0 },
      args: ["/bin/sh", "-ec", boot],
      env: [
        "PATH=/usr/sbin:/usr/bin",
        "container=runc",
        "DEBIAN_FRONTEND=noninteractive",
        ...clientTimeouts,
      ],
      cwd: "/",
      capabilities: { bounding: capabilities, effective: capabilities, permitted: capabilities },
      rlimits: [{ type: "RLIMIT_NOFILE", soft: hardFileLimit, hard: hardFileLimit }],
    },
    mounts: [
      special("/proc", "proc"),
      special("/dev", "tmpfs", "mode=755"),
      special("/dev/pts", "devpts", "newinstance", "ptmxmode=0666"),
      special("/dev/shm", "tmpfs", "mode=1777"),
      special("/sys", "sysfs", "ro"),
      special("/sys/fs/cgroup", cgroups, "rw"),
      special("/run", "tmpfs", "mode=755"),
      special("/tmp", "tmpfs", "mode=1777"),
      special("/var/tmp", "tmpfs", "mode=1777"),
      ...["/usr", "/etc", "/var/lib/dpkg"].map(overlay),
      ...["/etc/systemd", "/usr/lib/systemd/system-generators"].map(empty),
      bind(units, join(folder, "units")),
      ...Object.entries(shared).map(([path, source]) => bind(path, source, "ro")),
    ],
    linux: {
      cgroupsPath: id,
      namespaces: ["pid", "network", "mount", "cgroup", "ipc", "uts"].map((type) => ({ type })),
      readonlyPaths: ["/proc/sys"],
      resources: { devices: [{ allow: false, access: "rwm" }] },
    },
  };
}
