// The list of users, with controls for their roles and passwords.

import type { UsersView, UserView } from "../../admin-api.ts";
import { Icon } from "../components/icon.tsx";
import { visibleText } from "../lib/visible-text.ts";
import { AccessPage, type OpenDialog } from "./access-page.tsx";
import { DeleteUser, GrantRole, NewUser, RevokeRole, SetPassword } from "./user-dialogs.tsx";

export function UsersPage() {
  return (
    <AccessPage<UsersView>
      noun="user"
      emptyText="A user signs in with a password or a certificate, and has the permissions of its roles."
      listed={({ users }) => users.length}
      newDialog={(events) => <NewUser {...events} />}
    >
      {(view, open) => (
        <section class="card table-box">
          <table class="users">
            <thead>
              <tr>
                <th>User</th>
                <th>Roles</th>
                <th>
                  <span class="unseen">Actions</span>
                </th>
              </tr>
            </thead>
            <tbody>
              {view.users.map((user) => (
                <UserRow key={user.name} user={user} view={view} open={open} />
              ))}
            </tbody>
          </table>
        </section>
      )}
    </AccessPage>
  );
}

function UserRow(props: {
  readonly user: UserView;
  readonly view: UsersView;
  readonly open: OpenDialog;
}) {
  const { view, open } = props;
  const { name: user, roles } = props.user;
  const label = visibleText(user);
  const isSelf = user === view.self;
  const isProtected = isSelf || (view.isEnabled && user === "root");
  const grantable = view.roleNames.filter((role) => !roles.includes(role));
  return (
    <tr>
      <th scope="row">
        {label} {isSelf && <span class="tag">you</span>}
      </th>
      <td>
        <div class="chips">
          {roles.map((role) => (
            <span key={role} class="chip">
              {visibleText(role)}
              {!(isProtected && role === "root") && (
                <button
                  type="button"
                  class="quiet"
                  aria-label={`Revoke ${visibleText(role)} from ${label}`}
                  onClick={() => open((events) => <RevokeRole {...{ user, role, ...events }} />)}
                >
                  <Icon name="close" />
                </button>
              )}
            </span>
          ))}
          {grantable.length > 0 && (
            <button
              type="button"
              class="link"
              data-row
              aria-label={`Grant role to ${label}`}
              onClick={() => open((events) => <GrantRole {...{ user, grantable, ...events }} />)}
            >
              Grant role
            </button>
          )}
        </div>
      </td>
      <td class="row-actions">
        <button
          type="button"
          class="link"
          aria-label={`Change password of ${label}`}
          onClick={() => open((events) => <SetPassword user={user} {...events} />)}
        >
          Change password
        </button>
        <button
          type="button"
          class="link danger"
          disabled={isProtected}
          title={isProtected ? "Deleting this user would lock administrators out." : undefined}
          aria-label={`Delete user ${label}`}
          onClick={() => open((events) => <DeleteUser user={user} {...events} />)}
        >
          Delete
        </button>
      </td>
    </tr>
  );
}
