// The module hooks of a test process. They substitute modules in memory, so a mutant is never
// written over a file. Node runs hooks in a thread of their own, which can therefore also stop the
// process when a mutant has put the main thread into an endless loop.

let sources;

/** `maxCpuMs` is a shared array whose only element the main thread updates. */
export function initialize({ replacements, maxCpuMs }) {
  sources = replacements;
  setInterval(() => {
    if (cpuMs() > Atomics.load(maxCpuMs, 0)) process.kill(process.pid, "SIGKILL");
  }, 100);
}

export function load(url, context, next) {
  if (!(url in sources)) return next(url, context);
  return { format: "module", source: sources[url], shortCircuit: true };
}

export function cpuMs() {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
