import t from "tap";
import { LastOutput } from "../../src/agent/last-output.ts";
import { container, exited } from "./containers.ts";
import { WatchedClock } from "./watched-clock.ts";

const { signal } = new AbortController();
const failed = container("a", { state: exited(1) });

function outputOf(text: string, { hangs = false } = {}) {
  const clock = new WatchedClock();
  const asked: unknown[] = [];
  const output = new LastOutput({
    clock,
    runtime: {
      async *logs(id, { signal, ...how }) {
        asked.push({ id, ...how });
        yield { stream: "stdout", timeMs: 0, text };
        if (hangs) await clock.sleep(60_000, { signal });
      },
    },
  });
  return { clock, asked, output };
}

t.test("output is read once for each failure, and forgotten with its container", async (t) => {
  const { clock, asked, output } = outputOf("boom");
  await output.read([failed, container("up"), container("done", { state: exited(0) })], signal);
  await output.read([failed], signal);
  t.strictSame(asked, [{ id: "a", follow: false, tail: 3 }]);
  t.strictSame([output.of("a"), output.of("done")], ["boom", ""]);
  await output.read([container("a", { state: exited(1, { finishedAtMs: 900 }) })], signal);
  t.equal(asked.length, 2);
  await output.read([], signal);
  t.equal(output.of("a"), "");
  await clock.advance(0);
  t.equal(clock.sleepers, 0);
});

t.test("its last 300 characters are kept, as plain text", async (t) => {
  for (const [text, kept] of [
    [" \u001b[1;31mred\u001b[?25l \u0007\t a[0m ", "red a[0m"],
    [`a${"b".repeat(300)}`, "b".repeat(300)],
  ] as const) {
    const { output } = outputOf(text);
    await output.read([failed], signal);
    t.equal(output.of("a"), kept);
  }
});

t.test("what an engine has told within a second has to do", async (t) => {
  const { clock, output } = outputOf("boom", { hangs: true });
  const readAtMs = output.read([failed], signal).then(() => clock.monotonic());
  await clock.advance(60_000);
  t.strictSame([await readAtMs, output.of("a")], [1_000, "boom"]);
});
