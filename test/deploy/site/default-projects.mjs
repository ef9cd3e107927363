// Takes the default projects of Django and Express through the life of an app, from a laptop with a
// token: a deploy, a failed migration, a change of secret, a console session and a rollback.
import assert from "node:assert/strict";
import { describe, test } from "vitest";

const settings = `
ALLOWED_HOSTS = ["api.example.com"]
INSTALLED_APPS += ["api"]`;
const badMigration = `from django.db import migrations
class Migration(migrations.Migration):
    operations = [migrations.RunSQL("no such statement")]`;
const runTask = `import time, uuid
from django.contrib.auth.models import User
user = User.objects.create(username=uuid.uuid4().hex)
while not user.first_name: time.sleep(0.2); user.refresh_from_db()
print("result:", user.first_name)`;

/** The scripts run on the laptop, in the project's directory. */
const projects = {
  api: {
    create: `python3 -m venv .venv; .venv/bin/pip install --quiet -r /apps/api/requirements.txt
      .venv/bin/django-admin startproject api .; cp -r /apps/api/. .`,
    advice: /ALLOWED_HOSTS = \["api.example.com"\]/,
    complete: `cat >> api/settings.py <<"END"${settings}\nEND
      echo "  tasks: python manage.py name_users" >> portal.yaml
      echo "  nightly: { run: python manage.py clearsessions, schedule: 0 3 * * * }" >> portal.yaml`,
    page: "api/urls.py",
    breakMigration: `mkdir api/migrations; touch api/migrations/__init__.py
      cat > api/migrations/0001_bad.py <<"END"\n${badMigration}\nEND`,
    failure: /syntax error/,
    fixMigration: "rm -r api/migrations",
  },
  docs: {
    create: "cp -r /dependencies/docs/. .; sed -i s/Express/version-1/ routes/index.js",
    advice: /Wrote portal.yaml for docs/,
    complete: `touch migrate.js; echo "release: node migrate.js" >> portal.yaml`,
    page: "routes/index.js",
    breakMigration: "echo noSuchFunction > migrate.js",
    failure: /noSuchFunction is not defined/,
    fixMigration: ": > migrate.js",
  },
};

/** Defines the tests of each project. `site` has the helpers of site.test.mjs. */
export function describeProjects(site) {
  for (const [app, project] of Object.entries(projects))
    describe(`the project ${app}`, () => testProject(site, app, project));
}

function testProject({ sh, until, laptop, logIn, underLoad, curl }, app, project) {
  const page = `${curl} https://${app}.example.com`;
  const run = (script) => laptop(app, script);
  /** Checks what visitors get, and what the app's running processes have. */
  const expectState = (version, secret) => {
    assert.match(sh(page), new RegExp(version));
    const environments = `cat $(find /proc -maxdepth 1 -user portal-app-${app} -printf '%p/environ ') || true`;
    assert.equal(
      sh(`(${environments}) | grep -z ^API_KEY= | sort -zu | tr -d '\\0'`),
      `API_KEY=${secret}`,
    );
    if (app !== "api") return;
    const output = run(`portal run -- python manage.py shell <<"END"\n${runTask}\nEND`);
    assert.match(output, new RegExp(`result: ${version} ${secret}`));
    run("portal worker run api.nightly --wait");
  };

  test("portal init and portal deploy put a default project online", async () => {
    sh(`install --directory --owner dev /laptop/${app}`);
    logIn(app);
    run(project.create);
    assert.match(run(`portal init --domain ${app}.example.com`), project.advice);
    run(project.complete);
    run("echo API_KEY=first > .env; portal secrets import .env");
    assert.match(run("portal deploy"), /build \| .*(Successfully installed|added \d+ packages)/);
    await until(page);
    expectState("version-1", "first");
  });

  test("no request fails during the life of the app", () =>
    underLoad([app], () => {
      run(`sed -i s/version-1/version-2/ ${project.page}\n${project.breakMigration}`);
      assert.throws(() => run("portal deploy"), project.failure);
      expectState("version-1", "first");

      run(`${project.fixMigration}; portal deploy`);
      expectState("version-2", "first");

      run("echo second | portal secrets set API_KEY");
      expectState("version-2", "second");

      assert.match(run(`script -qec "portal run -- tty" /dev/null`), /\/dev\/pts\/\d/);
      assert.match(
        run(`echo "ls -A; id -un; exit 7" | portal run -- sh || echo status $?`),
        /^(?!.*^\.env$).*portal-app-\w+\nstatus 7/ms,
      );
      if (app === "api") {
        run(
          "portal run -- python manage.py createsuperuser --noinput --username a --email a@example.com",
        );
      }

      run("portal rollback");
      expectState("version-1", "second");
      if (app === "api") assert.match(sh(page), /admins: 1/);
    }));
}
