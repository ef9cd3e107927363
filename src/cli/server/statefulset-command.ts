// `statefulset start`: runs a member like `portal server`, and lets the pods of a Kubernetes
// StatefulSet manage the cluster's membership themselves. `statefulset replace-pods` unblocks the
// update of a StatefulSet whose cluster has not formed.

import { StatusError } from "../../base/status.ts";
import { escapeControls } from "../../base/text/escape-controls.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { systemClock } from "../../io/time/clock.ts";
import { KubernetesApi } from "../../operations/statefulset/kubernetes-api.ts";
import { podNamesOf } from "../../operations/statefulset/pod-names.ts";
import { replacePods } from "../../operations/statefulset/replace-pods.ts";
import { startPod } from "../../operations/statefulset/start-pod.ts";
import { ConfigError } from "../../store/config/config-error.ts";
import { duration, type SettingsOf, text } from "../../store/config/flags/flag.ts";
import type { ServerConfig } from "../../store/config/server-config.ts";
import { spellCommands } from "../context/tool-name.ts";
import { formatServingHelp, type ServingHelp } from "../help/serving-help.ts";
import { parseProxyFlags } from "./proxy-flags.ts";
import { runServer, type ServerExit, type ServerIo, type StartServer } from "./server-command.ts";

const intervalMs = 2000;
const apiTimeoutMs = 5000;

const statefulSetFlags = {
  configMap: text(
    "cluster-record",
    "",
    "Name of the ConfigMap in which the pods record the cluster's id. Required.",
  ),
  rootPasswordFile: text(
    "root-password-file",
    "",
    "File with the password of root. If set, the pods create root, keep its password equal to the file, and serve clients only after authentication is enabled.",
  ),
  claimTemplate: text(
    "volume-claim-template",
    "",
    "Name of the StatefulSet's volume claim template. If set, no cluster is founded while a claim beyond the replicas has a volume.",
  ),
  leaveTimeoutMs: duration(
    "leave-timeout",
    45_000,
    "How long a pod keeps running after SIGTERM while a scale-down removes members. Keep it below the pod's grace period.",
  ),
  accountDir: text(
    "service-account-dir",
    "/var/run/secrets/kubernetes.io/serviceaccount",
    "Directory with the service account's token, ca.crt and namespace.",
  ),
};

export const statefulSetHelp: ServingHelp = {
  paragraphs: [
    "Runs a member as a pod of a Kubernetes StatefulSet. The pods bootstrap one cluster, follow the StatefulSet's replicas, and replace a member that has lost its volume.",
    "--name must be the pod's name, and --initial-advertise-peer-urls its URL in the headless service. Both are flags of the server.",
    "`replace-pods` deletes the pods of the named StatefulSet that are outdated and not ready, unless the cluster has formed.",
  ],
  usages: [
    "portal statefulset start [flags] -- [flags of portal server]",
    "portal statefulset replace-pods [flags] -- STATEFULSET",
  ],
  flags: statefulSetFlags,
  examples: [
    "portal statefulset start --cluster-record kv-cluster -- --name kv-0 \\\n" +
      "      --data-dir /data --listen-client-urls http://0.0.0.0:2379 \\\n" +
      "      --advertise-client-urls http://kv-0.kv-peers.default.svc:2379 \\\n" +
      "      --listen-peer-urls http://0.0.0.0:2380 \\\n" +
      "      --initial-advertise-peer-urls http://kv-0.kv-peers.default.svc:2380",
    "portal statefulset replace-pods --cluster-record kv-cluster -- kv",
  ],
};

export async function runStatefulSet(argv: readonly string[], io: ServerIo): Promise<ServerExit> {
  const end = argv.includes("--") ? argv.indexOf("--") : argv.length;
  let start: StartServer;
  try {
    const command = argv[0] === "replace-pods" ? argv[0] : "start";
    const flags = parseProxyFlags(statefulSetFlags, argv.slice(0, end), command);
    if (flags === "help") {
      io.stdout.write(spellCommands(formatServingHelp(statefulSetHelp), io.tool));
      return { exitCode: 0 };
    }
    const apiOf = apiFactory(flags, io.environment);
    if (command === "replace-pods") {
      const name = argv[end + 1];
      if (!name) throw new ConfigError("replace-pods needs the StatefulSet's name after --");
      for await (const pod of replacePods(apiOf(name))) io.stdout.write(`Deleted the pod ${pod}\n`);
      return { exitCode: 0 };
    }
    start = podStarter(flags, apiOf);
  } catch (error) {
    if (!(error instanceof ConfigError || error instanceof StatusError)) throw error;
    const hint = error instanceof ConfigError && error.hint ? `${error.hint}\n` : "";
    io.stderr.write(escapeControls(`portal statefulset: ${error.message}\n${hint}`));
    return { exitCode: 1 };
  }
  return runServer("portal", argv.slice(end + 1), start, io);
}

type ApiFactory = (statefulSet: string) => KubernetesApi;

function apiFactory(
  flags: SettingsOf<typeof statefulSetFlags>,
  { KUBERNETES_SERVICE_HOST: host, KUBERNETES_SERVICE_PORT: port }: ServerIo["environment"],
): ApiFactory {
  if (flags.configMap === "") {
    throw new ConfigError("--cluster-record is required", {
      hint: "Create an empty ConfigMap that the pods may get and patch, and pass its name.",
    });
  }
  if (!host) {
    throw new ConfigError("KUBERNETES_SERVICE_HOST is not set, so this is not a Kubernetes pod", {
      hint: "Outside Kubernetes, use `portal server`.",
    });
  }
  const options = { ...flags, host, port: Number(port || 443), timeoutMs: apiTimeoutMs };
  return (statefulSet) => new KubernetesApi({ ...options, statefulSet });
}

function podStarter(flags: SettingsOf<typeof statefulSetFlags>, apiOf: ApiFactory): StartServer {
  return async (config, log, { signal, onDiskMonitor }) => {
    refuseBootstrapSettings(config);
    const names = podNamesOf(config.member.name, config.member.peerUrls);
    const controlPlane = apiOf(names.statefulSet);
    return startPod(
      { ...flags, config, names, intervalMs },
      { controlPlane, disk: systemDisk, clock: systemClock, log, signal, onDiskMonitor },
    );
  };
}

/** Throws for settings that would bypass the pods' own decisions or their view of the volume. */
function refuseBootstrapSettings({ member, discovery, srvDiscovery }: ServerConfig): void {
  const refused = Object.entries({
    "--initial-cluster": member.initialCluster.some(({ name }) => name !== member.name),
    "--discovery-endpoints": discovery !== undefined,
    "--discovery-srv": srvDiscovery !== undefined,
    "--force-new-cluster": member.forceNewCluster,
    "--strict-reconfig-check=false": !member.strictReconfigCheck,
    "--wal-dir": member.walDir !== undefined,
  }).find(([, isSet]) => isSet);
  if (refused === undefined) return;
  throw new ConfigError(`${refused[0]} cannot be used with \`portal statefulset\``, {
    hint: "Remove it. The pods manage the membership, and keep each member in one directory.",
  });
}
