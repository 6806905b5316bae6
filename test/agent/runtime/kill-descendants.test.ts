import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import t from "tap";
import { killDescendants } from "../../../src/agent/runtime/io/kill-descendants.ts";
import { systemClock } from "../../../src/lib/io/system.ts";
import { until } from "../../until.ts";

t.test("each killed process is reaped by its own parent", async (t) => {
  const inner = "sleep 600 & echo started >&2; wait $!; echo inner $?";
  const child = spawn("sh", ["-c", `sh -c '${inner}'; echo outer $?`]);
  const output = text(child.stdout);
  await once(child.stderr, "data");
  // On a busy host, the parents need longer than a round.
  const sleep = async () =>
    void (await until("the shell has ended", () => child.exitCode !== null));
  await killDescendants({ ...systemClock, sleep }, child.pid ?? 0, new AbortController());
  t.equal(await output, "inner 137\nouter 0\n");
});
