// A Vitest reporter that immediately appends each result to a JSON Lines journal for `Tally`. The
// built-in reporters summarize only at the end, which an interrupted run never reaches.
import { appendFileSync } from "node:fs";

export default class JournalReporter {
  onTestModuleQueued(module) {
    note({ type: "begun", file: module.relativeModuleId });
  }

  onTestCaseResult(test) {
    const { state, errors } = test.result();
    const name = `${test.module.relativeModuleId} > ${test.fullName}`;
    note({ type: state, name, message: errors?.[0]?.message });
  }

  onTestModuleEnd(module) {
    const file = module.relativeModuleId;
    // These are errors from loading the file and from hooks.
    const errors = [module, ...module.children.allSuites()].flatMap((suite) => suite.errors());
    for (const { message } of errors) note({ type: "failed", name: file, message });
    note({ type: "ended", file });
  }

  onTestRunEnd(_modules, errors) {
    for (const { message } of errors) note({ type: "failed", name: "outside any test", message });
  }
}

function note(event) {
  appendFileSync(process.env.PORTAL_TEST_JOURNAL, `${JSON.stringify(event)}\n`);
}
