// Runs etcd's `tests/common` suite, which drives a cluster with the real etcdctl. It uses one
// member without TLS, and three members with client and peer TLS.
//
//     node test/interop/common.mjs [--etcd] [--run PATTERN] [--skip PATTERN] [--part I/N]
//                                  [--keep] [--verbose] [--limit MINUTES] [--count N]
//       --etcd         test the real etcd instead of Portal
//       --run, --skip  select tests, as in `go test`
//       --part 2/3     run every third test, starting with the second
//       --keep         keep the suite's output
//       --verbose      also print the output of servers and commands
import { runSuiteCommand } from "./etcd-suites/etcd-suite-command.mjs";

await runSuiteCommand("common", { env: { E2E_TEST_MINIMAL: "true" }, limitMinutes: 22 });
