import { writeFileSync } from "node:fs";
import { mkdtempDisposable } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { ProcessMonitor } from "../../../../src/agent/runtime/io/process/process-monitor.ts";
import type { ProcessRecord } from "../../../../src/agent/runtime/io/process/process-record.ts";
import { silentLogger } from "../../../../src/lib/index.ts";
import { systemClock } from "../../../../src/lib/io/system.ts";

await t.test(
  "a check between two reads reports an exit only after the log is written",
  async (t) => {
    await using folder = await mkdtempDisposable(join(tmpdir(), "skein-monitor-"));
    let isWritten = false;
    const monitor = new ProcessMonitor({
      record: { id: "one" } as ProcessRecord,
      folder: folder.path,
      bootId: "",
      clock: systemClock,
      logger: silentLogger,
      signal: new AbortController().signal,
      onChange: () => {
        isWritten = true;
      },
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
