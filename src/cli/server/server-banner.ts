// The banner that `portal server` prints when it is ready: its addresses, its data directory and
// some commands to try.

import type { ServerConfig } from "../../store/config/server-config.ts";
import { shellWord } from "../context/tool-name.ts";

export interface BannerOptions {
  readonly config: ServerConfig;
  /** Client URLs, with the ports that were actually bound. */
  readonly clientUrls: readonly string[];
  readonly nativeUrls: readonly string[];
  /** URL of the dashboard, if one was started with the server. Its process also runs workers. */
  readonly dashboardUrl?: string | undefined;
  /** Time from the start of the process until the server was ready. */
  readonly startMs: number;
  /** The command that runs the CLI from the current directory. */
  readonly tool: string;
  readonly colors: boolean;
}

type Line = [name: string, value: string];

const defaultUrls = ["http://127.0.0.1:2379", "http://localhost:2379"];

export function bannerText(options: BannerOptions): string {
  const { config, clientUrls, dashboardUrl, tool } = options;
  const [bold, dim] = options.colors ? [style(1, 22), style(2, 22)] : [plain, plain];
  const first = clientUrls[0] ?? "";
  const flags = [
    ...(defaultUrls.includes(first) ? [] : [`--endpoints ${shellWord(first)}`]),
    ...(config.tls.autoTls
      ? [`--cacert ${shellWord(config.dataDir)}/fixtures/client/cert.pem`]
      : []),
  ];
  const command = (words: string, rest = "") => [tool, words, ...flags].join(" ") + rest;
  const worker = command("worker create demo --count 3", " -- node examples/worker/hello.mjs");
  const served = dim("(gRPC, JSON under /v3/, /health /metrics /version)");
  const lines: readonly Line[] = [
    ["clients", `${clientUrls.join("  ")}  ${served}`],
    ...nativeLine(options, dim),
    ...dashboardLine(options, dim),
    ...clusterLine(config),
    ["data", config.dataDir],
  ];
  const width = Math.max(...lines.map(([name]) => name.length));
  return [
    "",
    `${bold("Portal")}: a durable key-value store that speaks the etcd v3 API`,
    "",
    ...lines.map(([name, value]) => `  ${name.padEnd(width)}  ${value}`),
    "",
    `${bold("ready to serve client requests")} ${dim(`after ${Math.round(options.startMs)} ms`)}. Next, in another terminal:`,
    "",
    `  ${command("put greeting hello")}`,
    `  ${command("get greeting")}`,
    `  ${command("watch greeting")}`,
    ...(dashboardUrl ? [`  ${worker}`] : []),
    "",
    dim(
      `etcdctl and every etcd client work as well. Ctrl-C stops ${dashboardUrl ? "everything" : "the server"}.`,
    ),
    "",
    "",
  ].join("\n");
}

function nativeLine({ nativeUrls }: BannerOptions, dim: (text: string) => string): Line[] {
  if (nativeUrls.length === 0) return [];
  const note = dim("(frames with protobuf)");
  const addresses = nativeUrls.map((url) => url.replace("tcp://", ""));
  return [["native", `${addresses.join("  ")}  ${note}`]];
}

function dashboardLine({ dashboardUrl }: BannerOptions, dim: (text: string) => string): Line[] {
  if (dashboardUrl === undefined) return [];
  return [["dashboard", `${dashboardUrl}  ${dim("(workers, keys, cluster; REST calls)")}`]];
}

/**
 * Returns the cluster line, which a single member omits. It gives no member count, because the
 * flags describe only the initial cluster.
 */
function clusterLine(config: ServerConfig): Line[] {
  if (config.member.initialCluster.length < 2 || config.member.forceNewCluster) return [];
  return [
    [
      "cluster",
      `${config.member.name}, which others reach at ${config.member.peerUrls.join("  ")}`,
    ],
  ];
}

function style(on: number, off: number): (text: string) => string {
  return (text) => `\u001b[${on}m${text}\u001b[${off}m`;
}

function plain(text: string): string {
  return text;
}
