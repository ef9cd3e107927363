// Generates the text of docs/internals/etcd-e2e.md from e2e-list.json.

export function e2ePage(list) {
  const tests = Object.entries(list).map(([name, entry]) => ({ name, ...entry }));
  const [passing, skipped, inapplicable] = ["pass", "skipped", "n/a"].map((wanted) =>
    tests.filter(({ verdict }) => verdict === wanted),
  );
  return `# etcd's e2e suite on Portal

etcd 3.7.3 has ${tests.length} black-box tests in \`tests/e2e\`. They run unchanged on \`bin/etcd\`, with the real etcdctl and etcdutl:
${passing.length} pass, ${skipped.length} skip themselves as they do on etcd, and ${inapplicable.length} do not apply. A failed test is [retried once](compatibility-tests.md#retries).
\`npm run test:release\` runs ${tests.filter(({ isDefault }) => isDefault).length} of the passing tests, and leaves out slower ones.

    npm run test:interop -- e2e                            # the default tests
    PORTAL_TEST_LENGTH=long npm run test:interop -- e2e    # all that apply
    npm run test:interop -- e2e -t TestCtlV3Auth           # by name

[The list](../../test/interop/go-suites/e2e-list.json) has every test. \`npm run test:interop -- e2e -t manual --update\` generates this page from it.

## Tests that do not apply

${tableOf(inapplicable)}

## Tests that skip themselves

${tableOf(skipped)}
`;
}

/** Returns a table with one row for each reason. */
function tableOf(tests) {
  const rows = [...new Set(tests.map(({ reason }) => reason))].map((reason) => {
    const [first, ...others] = tests.filter((test) => test.reason === reason);
    return `| ${first.name}${others.length > 0 ? ` and ${others.length} more` : ""} | ${reason} |`;
  });
  return ["| Test | Reason |", "|---|---|", ...rows].join("\n");
}
