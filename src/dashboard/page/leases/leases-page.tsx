// The list of leases, with the remaining TTL and attached keys of each.

import { useState } from "preact/hooks";
import type { ChangeReply, LeasesView, LeaseView } from "../../api.ts";
import { SearchField } from "../components/controls.tsx";
import { Confirm } from "../components/dialog.tsx";
import { Header } from "../components/header.tsx";
import { Empty, FailureNotice, Loading } from "../components/notice.tsx";
import { formatCount, formatDuration, formatNumberOf } from "../lib/format.ts";
import { type RequestFailure, request } from "../lib/request.ts";
import { linkTo } from "../lib/route.ts";
import { attempt, showToast } from "../lib/toasts.ts";
import { usePermissions } from "../lib/use-permissions.ts";
import { useResource } from "../lib/use-resource.ts";

const intervalMs = 3_000;
const maxKeysShown = 3;

export function LeasesPage({ id = "" }: { readonly id?: string | undefined }) {
  const { value, failure, reload } = useResource<LeasesView>("/api/leases", intervalMs);
  const [search, setSearch] = useState(id);
  const { mayWrite } = usePermissions();
  const [leaseToRevoke, setLeaseToRevoke] = useState<LeaseView>();
  const leases = (value?.leases ?? [])
    .filter((lease) => lease.id.includes(search) || lease.keys.some((key) => key.includes(search)))
    .sort((a, b) => b.keyCount - a.keyCount || (a.id < b.id ? -1 : 1));
  return (
    <>
      <Header title="Leases" lead={value && formatNumberOf(value.count, "lease")}>
        {value && <SearchField value={search} onInput={setSearch} label="Lease or key" />}
      </Header>
      <LeasesNotice failure={failure} isStale={value !== undefined} />
      {!value && !failure && <Loading />}
      {value && value.leases.length === 0 && (
        <Empty title="No active leases" command="portal lease grant 60">
          Keys attached to a lease are deleted when its owner stops renewing it. To grant a lease,
          run:
        </Empty>
      )}
      {leases.length > 0 && (
        <section class="card table-box">
          <table class="stacked">
            <thead>
              <tr>
                <th>Lease</th>
                <th>Attached keys</th>
                <th class="number">Remaining</th>
                <th class="number">TTL</th>
                <th>
                  <span class="unseen">Actions</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {leases.map((lease) => (
                <LeaseRow
                  key={lease.id}
                  lease={lease}
                  onRevoke={lease.keys.every(mayWrite) ? () => setLeaseToRevoke(lease) : undefined}
                />
              ))}
            </tbody>
          </table>
        </section>
      )}
      {value && value.leases.length > 0 && leases.length === 0 && (
        <p class="hint">No lease id or attached key contains “{search}”.</p>
      )}
      {leaseToRevoke && (
        <RevokeDialog
          lease={leaseToRevoke}
          onRevoked={reload}
          onClose={() => setLeaseToRevoke(undefined)}
        />
      )}
    </>
  );
}

function LeaseRow({
  lease,
  onRevoke,
}: {
  readonly lease: LeaseView;
  readonly onRevoke: (() => void) | undefined;
}) {
  const more = lease.keyCount - maxKeysShown;
  return (
    <tr>
      <th scope="row" class="mono">
        {lease.id}
      </th>
      <td data-label="Keys" class="wide keys-cell">
        {lease.keys.slice(0, maxKeysShown).map((key) => (
          <a key={key} data-row href={linkTo(["keys"], { key, prefix: levelOf(key) })}>
            {key}
          </a>
        ))}
        {more > 0 && <span class="muted">and {formatCount(more)} more</span>}
        {lease.keyCount === 0 && <span class="muted">none</span>}
      </td>
      <td data-label="Remaining" class="number">
        {formatDuration(lease.ttlSeconds * 1000)}
      </td>
      <td data-label="TTL" class="number">
        {formatDuration(lease.grantedTtlSeconds * 1000)}
      </td>
      <td class="row-actions state">
        {onRevoke && (
          <button
            type="button"
            class="link danger"
            onClick={onRevoke}
            aria-label={`Revoke lease ${lease.id}`}
          >
            Revoke
          </button>
        )}
      </td>
    </tr>
  );
}

function RevokeDialog(props: {
  readonly lease: LeaseView;
  readonly onRevoked: () => void;
  readonly onClose: () => void;
}) {
  const { lease, onRevoked, onClose } = props;
  const revoke = () =>
    attempt(async () => {
      await request<ChangeReply>("DELETE", "/api/leases", { id: lease.id });
      onRevoked();
      showToast(`Revoked lease ${lease.id}`);
    });
  return (
    <Confirm title="Revoke this lease?" action="Revoke" onConfirm={revoke} onClose={onClose}>
      {lease.keyCount === 0 ? (
        <p>No keys are attached to this lease. Its holder will no longer be able to renew it.</p>
      ) : (
        <>
          <p>
            {formatNumberOf(lease.keyCount, "key")} will be deleted with the lease. This cannot be
            undone.
          </p>
          <ul class="plain mono">
            {lease.keys.slice(0, 10).map((key) => (
              <li key={key}>{key}</li>
            ))}
            {lease.keyCount > 10 && <li>…</li>}
          </ul>
        </>
      )}
    </Confirm>
  );
}

function levelOf(key: string): string {
  return key.slice(0, key.lastIndexOf("/") + 1);
}

/**
 * Explains why leases cannot be shown or may be stale. The locks page uses it too, because locks
 * are found through leases.
 */
export function LeasesNotice(props: {
  readonly failure: RequestFailure | undefined;
  readonly isStale: boolean;
}) {
  if (props.failure?.code !== "forbidden" || props.isStale) return <FailureNotice {...props} />;
  return (
    <Empty title="You do not have permission to view leases and locks">
      Listing leases requires read access to every key that is attached to one.
    </Empty>
  );
}
