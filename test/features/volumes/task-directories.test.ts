import { existsSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { TaskDirectories } from "../../../src/features/volumes/io/pods/task-directories.ts";
import { taskId } from "../../../src/lib/index.ts";

t.test(
  "removing the directories of all pods spares other files in the data directory",
  async (t) => {
    const data = t.testdir({ scratch: { notes: "mine" } });
    const directories = new TaskDirectories(data);
    await directories.once(taskId("t1"), "step", async () => undefined);
    t.strictSame(directories.list(), ["t1"]);
    await directories.removeAll(new AbortController());
    t.strictSame(directories.list(), []);
    t.ok(existsSync(join(data, "scratch", "notes")));
  },
);
