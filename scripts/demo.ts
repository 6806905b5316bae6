import { spawn } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { killGroup } from "../src/lib/io/kill-group.ts";
import { demoPrefix, findDemos, tearDownDemo } from "./demo/teardown.ts";
import { root } from "./run.ts";

/**
 * `npm run demo`: a tour of the main features. The tour runs in a child process, and this one
 * cleans up after it, whether it succeeds, fails or is interrupted. `-- --keep` leaves the cluster
 * running, and `-- --stop` stops it later.
 */
const flags = process.argv.slice(2);
const unknown = flags.find((flag) => flag !== "--keep" && flag !== "--stop");
if (unknown !== undefined) {
  console.error(`Unknown option ${unknown}. The demo accepts --keep or --stop.`);
  process.exit(2);
}

const { running, left } = findDemos();
if (running !== undefined) {
  console.error(`A demo is running in another terminal (process ${running}). Stop it first.`);
  process.exit(1);
}
/** The signal that interrupted the tour. Later signals are ignored. */
let signalled: NodeJS.Signals | undefined;
let killTour = (): void => undefined;
for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) {
  process.on(signal, () => {
    if (signalled !== undefined) return;
    signalled = signal;
    killTour();
  });
}
// Cleanup must continue even if the terminal is gone.
for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);

for (const directory of left) {
  console.log(`Stopping an earlier demo (${directory}) …`);
  await tearDownDemo(directory, { keepsLogs: false });
}
if (flags.includes("--stop")) {
  if (left.length === 0) console.log("No demo was left running.");
  process.exit(0);
}
if (signalled === undefined) {
  const directory = mkdtempSync(join(tmpdir(), demoPrefix));
  const isDone = await runTour(directory);
  if (signalled !== undefined) console.log(`\n${signalled}: stopping the demo …`);
  const hasFailed = !isDone && signalled === undefined;
  if (isDone && flags.includes("--keep")) {
    console.log(`\nThe cluster is still running. Explore it with:
  export SKEIN_HOST=${join(directory, "n2", "skein.sock")}
  bin/skein node ls; bin/skein ps; bin/skein logs web
Stop it with: npm run demo -- --stop`);
  } else await tearDownDemo(directory, { keepsLogs: hasFailed });
  if (hasFailed) console.error(`Logs are in ${directory}`);
  if (signalled === undefined) process.exit(isDone ? 0 : 1);
}
process.removeAllListeners(signalled);
process.kill(process.pid, signalled);

/** Returns whether the tour completed. */
async function runTour(directory: string): Promise<boolean> {
  const tour = spawn(process.execPath, [join(root, "scripts", "demo", "tour.ts"), directory], {
    // The IPC channel lets the tour detect that this process, which cleans up, is gone.
    stdio: ["ignore", "inherit", "inherit", "ipc"],
    // In its own process group, it misses the terminal's Ctrl-C and can be killed as a whole.
    detached: true,
  });
  killTour = () => killGroup(tour.pid);
  const status = await new Promise<number | null>((resolve) => tour.once("exit", resolve));
  killTour = () => undefined;
  return status === 0 && signalled === undefined;
}
