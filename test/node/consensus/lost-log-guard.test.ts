import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import t from "tap";
import { Cell } from "../../../src/lib/index.ts";
import {
  assertLogNotLost,
  markLogOnFirstCommit,
} from "../../../src/node/consensus/lost-log-guard.ts";
import { MemoryLogStorage } from "../../../src/raft/index.ts";

t.test("a node that has lost its log refuses to start", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "skein-log-presence-"));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const lost = new MemoryLogStorage();
  assertLogNotLost(directory, lost);
  const status = new Cell({ commitIndex: 0 });
  t.teardown(markLogOnFirstCommit(directory, status));
  assertLogNotLost(directory, lost);
  status.set({ commitIndex: 3 });
  t.throws(() => assertLogNotLost(directory, lost), {
    code: "corrupt_log",
    message: /is missing.*skein node rejoin/,
  });

  const held = new MemoryLogStorage();
  await held.save({ hardState: { term: 1, vote: undefined, commitIndex: 0 }, entries: [] });
  assertLogNotLost(directory, held);
});
