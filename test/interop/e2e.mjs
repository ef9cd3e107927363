// Runs etcd's end-to-end suite, which tests whole clusters through their flags, HTTP endpoints,
// logs and files. By default it runs the tests that e2e-list.json marks for CI.
//
//     node test/interop/e2e.mjs [--all] [--record] [--etcd] [--run PATTERN] [--skip PATTERN]
//                               [--part I/N] [--keep] [--verbose] [--limit MINUTES] [--count N]
//       --all          run all tests that apply to Portal
//       --record       write the results to e2e-list.json and docs/internals/etcd-e2e.md
//       --etcd         test the real etcd instead of Portal
//       --run, --skip  select tests, as in `go test`
//       --part 2/3     run every third test, starting with the second
//       --keep         keep the suite's output
//       --verbose      also print the output of servers and commands
import { applicableTests, ciTests, readList, recordResults } from "./etcd-suites/e2e-list.mjs";
import { runSuiteCommand } from "./etcd-suites/etcd-suite-command.mjs";

const list = readList();
const { tests, options } = await runSuiteCommand("e2e", {
  limitMinutes: process.argv.includes("--all") ? 60 : 22,
  moreFlags: {
    all: { type: "boolean", default: false },
    record: { type: "boolean", default: false },
  },
  choose: (names, { all, skip }) =>
    (all ? applicableTests(list) : ciTests(list)).filter((name) => !skip || names.includes(name)),
});
if (options.record) recordResults(list, tests);
