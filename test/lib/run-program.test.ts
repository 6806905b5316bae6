import { existsSync } from "node:fs";
import t from "tap";
import { runProgram, streamProgram } from "../../src/lib/io/run-program.ts";

t.test("runProgram returns the output, or throws the first error", async (t) => {
  t.equal(await runProgram(["echo", "a b"]), "a b\n");
  await t.rejects(runProgram(["sh", "-c", "echo full. >&2; echo more >&2; false"]), {
    message: /^sh failed after printing "full"$/,
  });
});

t.test("a cancelled program has exited before its caller continues", async (t) => {
  const controller = new AbortController();
  const output = streamProgram(["sh", "-c", "printf $$; exec sleep 600"], controller);
  const path = `/proc/${(await output.next()).value}`;
  t.ok(existsSync(path));
  controller.abort(new Error("cancelled"));
  await t.rejects(output.next(), /cancelled/);
  t.notOk(existsSync(path));
});
