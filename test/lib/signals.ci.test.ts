import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { DemoNode } from "../../scripts/demo/cluster.ts";
import { shortDirectory } from "../e2e/directory.ts";

/** The signals that are logged. SIGUSR1 has no effect at all. */
const reloadSignals = ["SIGHUP", "SIGUSR2"] as const;

/** Waits until all the signals appear in the log, and returns their names. */
async function readLoggedSignals(file: string): Promise<readonly string[]> {
  for (;;) {
    const lines = existsSync(file) ? readFileSync(file, "utf8").trimEnd().split("\n") : [];
    const found = lines.flatMap((line) => /"signal":"(\w+)"/.exec(line)?.[1] ?? []);
    if (found.length >= reloadSignals.length) return found.toSorted();
    await sleep(20);
  }
}

t.test("the daemon and proxy survive reload signals, and open no debugger", async (t) => {
  const directory = shortDirectory(t);
  const node = new DemoNode({ name: "n1", address: "127.0.99.3", directory, runtime: "process" });
  t.teardown(() => node.remove());
  await node.start(undefined);
  const proxyLog = join(node.dataDirectory, "proxy.log");
  const proxy = Number(
    /"pid":(\d+).*"msg":"proxy started"/.exec(readFileSync(proxyLog, "utf8"))?.[1],
  );
  for (const signal of ["SIGUSR1", "SIGPIPE", ...reloadSignals] as const) {
    for (const pid of [node.pid ?? 0, proxy]) process.kill(pid, signal);
  }
  for (const log of [`${node.dataDirectory}.log`, proxyLog]) {
    t.strictSame(await readLoggedSignals(log), [...reloadSignals]);
    t.notMatch(readFileSync(log, "utf8"), /Debugger/);
  }
  t.ok(await node.get("/v1/status"));
  t.doesNotThrow(() => process.kill(proxy, 0), "the proxy runs");
});
