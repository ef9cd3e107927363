// The list of locks and elections, with the holder and waiters of each.

import { useState } from "preact/hooks";
import type { Contender, LocksView, LockView } from "../../api.ts";
import { SearchField } from "../components/controls.tsx";
import { Header } from "../components/header.tsx";
import { Empty, Loading, Notice } from "../components/notice.tsx";
import { formatDuration, formatNumberOf } from "../lib/format.ts";
import { linkTo } from "../lib/route.ts";
import { useResource } from "../lib/use-resource.ts";
import { visibleText } from "../lib/visible-text.ts";
import { LeasesNotice } from "./leases-page.tsx";

const intervalMs = 2_000;

export function LocksPage() {
  const { value, failure } = useResource<LocksView>("/api/locks", intervalMs);
  const [search, setSearch] = useState("");
  const locks = (value?.locks ?? []).filter(({ name }) => name.includes(search));
  return (
    <>
      <Header
        title="Locks"
        lead={
          value && formatNumberOf(value.locks.length, "lock or election", "locks and elections")
        }
      >
        {value && <SearchField value={search} onInput={setSearch} label="Name" />}
      </Header>
      <LeasesNotice failure={failure} isStale={value !== undefined} />
      {!value && !failure && <Loading />}
      {value && !value.complete && (
        <Notice tone="warn">
          There are too many leases to inspect them all, so some locks may be missing.
        </Notice>
      )}
      {value && value.locks.length === 0 && (
        <Empty title="No locks are held" command="portal lock reports/nightly -- ./make-reports">
          Locks and elections appear here while a client holds or waits for them. To try one, run:
        </Empty>
      )}
      <div class="cards">
        {locks.map((lock) => (
          <LockCard key={lock.name} lock={lock} />
        ))}
      </div>
    </>
  );
}

function LockCard({ lock: { name, kind, holder, waiting } }: { readonly lock: LockView }) {
  return (
    <section class="card lock" aria-label={name}>
      <h2 class="mono">{name}</h2>
      <dl>
        <dt>{kind === "lock" ? "Held by" : "Leader"}</dt>
        <dd>
          <ContenderLine contender={holder} />
        </dd>
        <dt>Waiting</dt>
        <dd>
          {waiting.length === 0 ? (
            <span class="muted">none</span>
          ) : (
            <ol class="plain">
              {waiting.map((contender) => (
                <li key={contender.key}>
                  <ContenderLine contender={contender} />
                </li>
              ))}
            </ol>
          )}
        </dd>
      </dl>
    </section>
  );
}

function ContenderLine({ contender }: { readonly contender: Contender }) {
  const { key, lease, value, ttlSeconds } = contender;
  return (
    <>
      <a data-row href={linkTo(["keys"], { key, prefix: key.slice(0, key.lastIndexOf("/") + 1) })}>
        {visibleText(value) || `lease ${lease}`}
      </a>{" "}
      <span class="muted">· {formatDuration(ttlSeconds * 1000)} left</span>
    </>
  );
}
