import t from "tap";
import { LastOutputCache } from "../../src/agent/last-output.ts";
import { systemClock } from "../../src/lib/io/system.ts";
import { container } from "./containers.ts";

t.test("a restarted container's output covers only its last run", async (t) => {
  const lines: { stream: "stderr"; timeMs: number; text: string }[] = [];
  const logs = async function* () {
    yield* lines;
  };
  const output = new LastOutputCache({ runtime: { logs }, clock: systemClock });
  const { signal } = new AbortController();
  for (const timeMs of [1, 2, 3]) {
    await output.read([container("a")], signal);
    lines.push({ stream: "stderr", timeMs, text: "boom" });
    const ended = { exitCode: 1, finishedAtMs: timeMs, isOomKilled: false, error: "" };
    await output.read([container("a", { state: { kind: "exited", ...ended } })], signal);
    t.equal(output.get("a"), "boom");
  }
});
