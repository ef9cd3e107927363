// The command line of `npm run sim -- --model`. See docs/internals/model-checking.md.

import { parseArgs } from "node:util";
import { type Exploration, explore } from "./explore.ts";
import { type Core, loadCore } from "./load-core.ts";
import { exploreWithout, type Rule, rules } from "./rules.ts";
import type { Scenario } from "./scenario.ts";
import { deepScenarios, shortScenarios } from "./scenarios.ts";

const usage = `Usage:
  npm run sim -- --model               explore the short scenarios, and remove each rule in turn
  npm run sim -- --model --deep        explore the deep scenarios
  npm run sim -- --model NAME...       explore these scenarios, or print these rules' counterexamples
  npm run sim -- --model --list        list the names`;

const print = (text: string): void => void process.stdout.write(`${text}\n`);
const format = (count: number): string => count.toLocaleString("en-US");

function cpuSeconds(since?: NodeJS.CpuUsage): string {
  const { user, system } = process.cpuUsage(since);
  return `${((user + system) / 1e6).toFixed(1)} s`;
}

function printFailure(failure: NonNullable<Exploration["failure"]>): void {
  for (const line of failure.trace) print(`    ${line}`);
  print(`    => ${failure.violation}`);
}

/** Returns the number of scenarios that fail. */
function checkScenarios(scenarios: readonly Scenario[], core: Core): number {
  const total = { failed: 0, states: 0, quietStates: 0 };
  const describe = ({ states, quietStates }: Omit<typeof total, "failed">) =>
    `${format(states)} states, ${format(quietStates)} with availability checked`;
  for (const scenario of scenarios) {
    const started = process.cpuUsage();
    const result = explore(scenario, core);
    const { failure } = result;
    print(
      `${failure ? "FAIL" : "ok"} ${scenario.name}: ${describe(result)}, ${cpuSeconds(started)}`,
    );
    if (failure) printFailure(failure);
    total.failed += failure ? 1 : 0;
    total.states += result.states;
    total.quietStates += result.quietStates;
  }
  if (scenarios.length > 1)
    print(`${scenarios.length} scenarios: ${describe(total)}, ${cpuSeconds()} of CPU`);
  return total.failed;
}

/** Returns true if the core violates a property without the rule. */
function checkRule(rule: Rule, core: Core, printsTrace: boolean): boolean {
  const { name, scenario } = rule;
  const { failure } = exploreWithout(rule, core);
  if (failure === undefined) print(`FAIL without "${name}": "${scenario}" has no counterexample`);
  else print(`ok without "${name}": ${failure.violation.split(". ")[0]}`);
  if (failure && printsTrace) printFailure(failure);
  return failure !== undefined;
}

async function main(): Promise<number> {
  const flag = { type: "boolean" } as const;
  const { values, positionals: names } = parseArgs({
    options: { deep: flag, list: flag },
    allowPositionals: true,
    strict: false,
  });
  const short: Scenario[] = Object.values(shortScenarios);
  const deep: Scenario[] = Object.values(deepScenarios);
  const known = [...short, ...deep, ...rules].map(({ name }) => name);
  const isValid = Object.keys(values).every((name) => name === "deep" || name === "list");
  if (!isValid || names.some((name) => !known.includes(name))) {
    print(usage);
    return values.help ? 0 : 2;
  }
  if (values.list) {
    print(known.join("\n"));
    return 0;
  }
  const isNamed = ({ name }: { name: string }) => names.includes(name);
  const scenarios =
    names.length > 0 ? [...short, ...deep].filter(isNamed) : values.deep ? deep : short;
  const removed = names.length > 0 || values.deep ? rules.filter(isNamed) : rules;
  const core = await loadCore();
  let failed = checkScenarios(scenarios, core);
  for (const rule of removed) if (!checkRule(rule, core, names.length > 0)) failed++;
  print(
    `${scenarios.length + removed.length - failed} passed, ${failed} failed, in ${cpuSeconds()} of CPU`,
  );
  return Math.min(failed, 1);
}

process.exitCode = await main();
