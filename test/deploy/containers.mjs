// A stand-in for a container engine. It builds the Dockerfile's final stages with buildah, and runs
// them with runc under the restrictions that Docker applies. The containers share a bridge and a DNS
// server inside a network namespace of the test's own, so nothing reaches the machine's network.
import { execFile, spawn } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, statSync, writeFileSync } from "node:fs";
import { readlink } from "node:fs/promises";
import { basename, join } from "node:path";
import { promisify } from "node:util";
import { needPackages } from "../../tools/debian-packages.mjs";
import { root } from "../../tools/support.mjs";
import { onExit } from "../support/on-exit.mjs";
import { retry, until } from "../support/until.mjs";
import { packaged } from "./packaged.mjs";
import { packagesFor } from "./packages.mjs";

const patienceMs = 60_000;
/** The address of the machine, as the containers see it. */
const hostAddress = "10.77.0.1";

/** Runs a command and resolves to its standard output. An error includes its standard error. */
export async function output([command, ...words], options) {
  return (await promisify(execFile)(command, words, { encoding: "utf8", ...options })).stdout;
}

/**
 * Resolves to `{ rootfs, config }` for a target of the Dockerfile, or for its default one. The files
 * that the build stage would produce come from this machine.
 */
export async function buildImage(folder, target) {
  needPackages(packagesFor.engine);
  const stage = join(folder, "stage");
  if (mkdirSync(stage, { recursive: true })) {
    const script = join(root, "deploy/image/root-filesystem.mjs");
    await output([process.execPath, script, packaged(), join(stage, "rootfs")]);
  }
  const storage = [`--root=${folder}/store`, `--runroot=${folder}/run`, "--storage-driver=vfs"];
  const buildah = async (...words) => (await output(["buildah", ...storage, ...words])).trim();
  const name = `portal:${target ?? "default"}`;
  await buildah(
    ...["bud", "--pull-never", "--isolation=chroot", "--format=docker", `--tag=${name}`],
    ...[`--build-context=build=${stage}`, `--file=${root}/deploy/image/Dockerfile`],
    ...(target ? [`--target=${target}`] : []),
    stage,
  );
  const { config } = JSON.parse(await buildah("inspect", "--type=image", name)).Docker;
  const rootfs = await buildah("mount", await buildah("from", "--pull-never", name));
  return { rootfs, config };
}

export class Engine {
  #folder;
  #addresses;
  #dns;
  #dnsStop;
  #containers = [];

  /** Starts the network. Containers with one of `names` get an address on it and a DNS record. */
  static async start(folder, names) {
    const engine = new Engine(folder, names);
    const namespaceOf = (pid) => readlink(`/proc/${pid}/ns/net`);
    const own = await namespaceOf("self");
    // This throws if unshare fails and exits.
    await until("the network exists", async () => (await namespaceOf(engine.#dns.pid)) !== own);
    const script = `ip link set lo up; ip link add bridge0 address 02:00:00:00:00:01 up type bridge
      ip address add ${hostAddress}/24 dev bridge0`;
    await engine.onHost("sh", "-ec", script);
    return engine;
  }

  constructor(folder, names) {
    this.#folder = folder;
    this.#addresses = new Map(names.map((name, index) => [name, `10.77.0.${index + 2}`]));
    const records = [...this.#addresses].map((entry) => `--host-record=${entry}`);
    const options = ["--no-daemon", "--conf-file=", "--no-resolv", "--no-hosts", "--local=/#/"];
    this.#dns = spawn("unshare", ["--net", "dnsmasq", ...options, ...records], { stdio: "ignore" });
    this.#dnsStop = onExit(["kill", this.#dns.pid]);
    writeFileSync(join(folder, "resolv.conf"), `nameserver ${hostAddress}\n`);
    writeFileSync(join(folder, "hosts"), "127.0.0.1 localhost\n");
  }

  addressOf(name) {
    return this.#addresses.get(name);
  }

  /** Runs a program of the machine on the containers' network, and resolves to its output. */
  onHost(...command) {
    return output(["nsenter", `--target=${this.#dns.pid}`, "--net", ...command]);
  }

  /** Resolves to the body of a successful GET request. */
  get(url) {
    return this.onHost("curl", "--noproxy", "*", "--fail", "--silent", "--show-error", url);
  }

  /** Creates a volume with the mode of the image's directory, as Docker does. */
  createVolume(image, path) {
    const volume = mkdtempSync(join(this.#folder, "volume-"));
    chmodSync(volume, statSync(join(image.rootfs, path)).mode);
    return volume;
  }

  /**
   * Starts a container with a read-only root and no capabilities. Without a `name`, it is on the
   * host's network. `mounts` maps paths in the container to those of the machine.
   */
  run(image, options = {}) {
    const bundle = mkdtempSync(join(this.#folder, "container-"));
    const address = this.addressOf(options.name);
    const mounts = {
      "/etc/resolv.conf": join(this.#folder, "resolv.conf"),
      "/etc/hosts": join(this.#folder, "hosts"),
      ...options.mounts,
    };
    const network = address ? undefined : `/proc/${this.#dns.pid}/ns/net`;
    const spec = specOf(image, { ...options, mounts, network, id: basename(bundle) });
    if (address) {
      // The hook's input is the container's state, which has the process ID.
      const link = `${options.name}-${this.#containers.length}`;
      const script = `pid=$(sed 's/.*"pid":\\([0-9]*\\).*/\\1/')
        nsenter -t ${this.#dns.pid} -n ip link add ${link} up master bridge0 type veth \\
          peer name eth0 address 02:00:00:00:00:${address.split(".")[3]} netns $pid
        nsenter -t $pid -n sh -ec 'ip address add ${address}/24 dev eth0; ip link set eth0 up'`;
      const hook = {
        path: "/bin/sh",
        args: ["sh", "-ec", script],
        env: [`PATH=${process.env.PATH}`],
      };
      spec.hooks = { createRuntime: [hook] };
    }
    writeFileSync(join(bundle, "config.json"), JSON.stringify(spec));
    const container = new Container(image, bundle);
    this.#containers.push(container);
    return container;
  }

  close() {
    for (const container of this.#containers.splice(0)) container.remove();
    this.#dnsStop.run();
  }
}

class Container {
  log = "";
  #image;
  #id;
  #removal;

  constructor(image, bundle) {
    this.#image = image;
    this.#id = `portal-${basename(bundle)}`;
    this.#removal = onExit(["runc", "delete", "--force", this.#id]);
    const words = ["run", `--bundle=${bundle}`, this.#id];
    const child = spawn("runc", words, { stdio: ["ignore", "pipe", "pipe"] });
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (chunk) => {
        this.log += chunk;
      });
    /** Resolves to the exit status. */
    this.exited = new Promise((resolve) => child.on("close", resolve));
    this.isRunning = () => child.exitCode === null;
  }

  /** Runs a command in the container, with further variables if the first argument is an object. */
  exec(...command) {
    const env = typeof command[0] === "object" ? command.shift() : {};
    const variables = Object.entries(env).map((entry) => `--env=${entry.join("=")}`);
    return output(["runc", "exec", ...variables, this.#id, ...command]);
  }

  /** Runs the image's health check once. */
  checkHealth() {
    return this.exec(...this.#image.config.Healthcheck.Test.slice(1));
  }

  /** Waits until `probe` succeeds, and fails early if the container exits. */
  async until(probe) {
    const attempt = async () => {
      try {
        return { result: await probe() };
      } catch (error) {
        if (this.isRunning()) throw error;
        return { error };
      }
    };
    const { result, error } = await retry(attempt, patienceMs).catch((error) => ({ error }));
    if (error) throw new Error(`${error.message}\nThe container's log:\n${this.log}`);
    return result;
  }

  healthy() {
    return this.until(() => this.checkHealth());
  }

  async pid() {
    return JSON.parse(await output(["runc", "state", this.#id])).pid;
  }

  signal(name) {
    return output(["runc", "kill", this.#id, name]);
  }

  /** Sends a signal to process 1, and resolves to the exit status. */
  async stop(signal = "TERM") {
    await this.signal(signal);
    return this.exited;
  }

  remove() {
    this.#removal.run();
  }
}

function specOf({ rootfs, config }, { command, env = {}, user, mounts, memoryMiB, network, id }) {
  const [uid, gid] = (user ?? (config.User || "0:0")).split(":").map(Number);
  const variables = Object.entries(env).map((entry) => entry.join("="));
  const special = (destination, type, ...options) => ({ destination, type, source: type, options });
  const limit = memoryMiB && memoryMiB * 1024 * 1024;
  return {
    ociVersion: "1.0.2",
    root: { path: rootfs, readonly: true },
    hostname: id,
    process: {
      args: [...(config.Entrypoint ?? []), ...(command ?? config.Cmd)],
      env: [...config.Env, ...variables],
      cwd: config.WorkingDir,
      user: { uid, gid },
      capabilities: {},
      noNewPrivileges: true,
    },
    mounts: [
      special("/proc", "proc"),
      special("/dev", "tmpfs", "nosuid", "mode=755"),
      special("/dev/shm", "tmpfs", "nosuid", "noexec", "nodev", "mode=1777"),
      special("/sys", "sysfs", "nosuid", "noexec", "nodev", "ro"),
      special("/sys/fs/cgroup", "cgroup", "nosuid", "noexec", "nodev", "ro"),
      // Nothing may depend on running code from a volume.
      ...Object.entries(mounts).map(([destination, source]) => ({
        destination,
        source,
        options: ["bind", "noexec"],
      })),
    ],
    linux: {
      // A relative path puts the container below the test's own cgroup.
      cgroupsPath: `portal-${id}`,
      resources: limit ? { memory: { limit } } : {},
      namespaces: [
        ...["pid", "ipc", "uts", "mount"].map((type) => ({ type })),
        { type: "network", path: network },
      ],
    },
  };
}
