// An app as a whole, on the page of its main worker: its release, domains, data and processes.

import type { WorkerView } from "../../../scheduler/commands/api/api.ts";
import type { AppView, DomainView } from "../../../scheduler/commands/api/app-api.ts";
import { FailureNotice, Notice } from "../components/notice.tsx";
import { Pill, type Tone } from "../components/pill.tsx";
import { formatAgo, formatDate } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { useResource } from "../lib/use-resource.ts";
import { FactList } from "./worker-overview.tsx";
import { WorkerTable } from "./worker-table.tsx";

const domainLabels: Readonly<Record<DomainView["state"], [Tone, string]>> = {
  secure: ["good", "certificate valid"],
  plain: ["quiet", "no TLS"],
  pending: ["warn", "no certificate yet"],
  expiring: ["warn", "certificate not renewed"],
  closed: ["bad", "not served"],
};

/** Whether the worker has `processes`, or siblings that are named after it. */
export function isMainWorker({ name, spec }: WorkerView, names: Iterable<string>): boolean {
  if (name.includes(".")) return false;
  return spec.processes !== undefined || [...names].some((other) => other.startsWith(`${name}.`));
}

export function AppOverview({ worker: { name, spec } }: { readonly worker: WorkerView }) {
  const { value: app, failure } = useResource<AppView>(`/manage/apps/${name}`, 2_000);
  if (!app) return <FailureNotice failure={failure} />;
  const { release, deployment, data, domains, secrets, note } = app;
  const logLink = (query: Record<string, string>, text: string) => (
    <a href={linkTo(["workers", name], { tab: "logs", ...query })}>{text}</a>
  );
  const facts = {
    Release: release && <Release release={release} />,
    "Last deploy": deployment && `${deployment.state} ${formatAgo(deployment.progressAt)}`,
    Domains: domains.length > 0 && domains.map((it) => <Domain key={it.url} domain={it} />),
    "Kept data": data?.paths?.length && `${data.paths.join(", ")} on ${data.agent}`,
    "Last backup": app.backedUpAt && formatAgo(app.backedUpAt),
    "Last trial restore": app.restoreTestedAt
      ? `succeeded ${formatAgo(app.restoreTestedAt)}`
      : app.backedUpAt && "none yet",
    Secrets: secrets.join(", "),
    Output: (
      <>
        {logLink({ app: "true" }, "All processes")}
        {spec.buildCommand && <> · {logLink({ slot: "build" }, "Build")}</>}
        {spec.releaseCommand && <> · {logLink({ slot: "release" }, "Release command")}</>}
      </>
    ),
  };
  return (
    <section class="app-overview" aria-label="App">
      {note && <Notice tone="warn">{note}</Notice>}
      <FactList facts={facts} />
      <WorkerTable workers={app.processes} now={Date.now()} />
    </section>
  );
}

function Release({ release }: { readonly release: NonNullable<AppView["release"]> }) {
  const { id, commit, at, by } = release;
  return (
    <>
      <code>{id}</code>{" "}
      {commit && (
        <span class="tag" title={commit.id}>
          commit {commit.id.slice(0, 7)}
          {commit.isModified && ", modified"}
        </span>
      )}
      {at && (
        <div class="muted">
          {formatAgo(at)} by {by}
        </div>
      )}
    </>
  );
}

function Domain({ domain: { url, state, expiresAt, message } }: { readonly domain: DomainView }) {
  const [tone, label] = domainLabels[state];
  return (
    <div title={message}>
      <a href={url} target="_blank" rel="noreferrer">
        {url}
      </a>{" "}
      <Pill tone={tone}>{label}</Pill>{" "}
      {expiresAt && <span class="muted">until {formatDate(expiresAt)}</span>}
    </div>
  );
}
