import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { ProcessMonitor } from "../../../../src/agent/runtime/io/process/process-monitor.ts";
import type { ProcessRecord } from "../../../../src/agent/runtime/io/process/process-record.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";

function monitorOf(folder: string, onChange: () => void) {
  const record = { id: "one" } as ProcessRecord;
  const { signal } = new AbortController();
  return new ProcessMonitor({
    record,
    folder,
    bootId: record.bootId,
    clock: systemClock,
    logger: silentLogger,
    signal,
    onChange,
  });
}

await t.test(
  "a check between two reads reports an exit only after the log is written",
  async (t) => {
    await using folder = await mkdtempDisposable(join(tmpdir(), "skein-monitor-"));
    let isWritten = false;
    const monitor = monitorOf(folder.path, () => {
      isWritten = true;
    });
    monitor.close();
    const check = async () => [(await monitor.check()).kind, isWritten];
    const first = monitor.check();
    const next = check();
    await first;
    writeFileSync(join(folder.path, "stdout"), "last words\n");
    writeFileSync(join(folder.path, "exit"), "7\n");
    for (const result of await Promise.all([next, check()])) t.same(result, ["exited", true]);
  },
);

await t.test("the state comes from memory until the process is gone", async (t) => {
  await using folder = await mkdtempDisposable(join(tmpdir(), "skein-monitor-"));
  using child = spawn("sleep", ["600"]);
  const identity = readFileSync(`/proc/${child.pid}/stat`);
  const supervisor = join(folder.path, "supervisor");
  writeFileSync(supervisor, identity);
  writeFileSync(join(folder.path, "program"), identity);
  const monitor = monitorOf(folder.path, () => undefined);
  t.equal((await monitor.state()).kind, "running");

  rmSync(supervisor);
  t.equal((await monitor.state()).kind, "running", "a read would have missed the file");

  writeFileSync(supervisor, identity);
  child.kill();
  await once(child, "exit");
  t.equal((await monitor.state()).kind, "exited", "although no supervisor wrote the exit code");
});
