import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import t from "tap";
import { acquireHostLock } from "../../scripts/host-lock.mjs";

/** Asks for a lock. `holder` resolves if it has to wait. */
function request(name: string, description: string, signal?: AbortSignal) {
  const { promise: holder, resolve: onWait } = Promise.withResolvers<string>();
  return { holder, acquired: acquireHostLock(name, { description, onWait, signal }) };
}

t.test("a second caller learns who holds the lock, and gets it after the release", async (t) => {
  const name = randomUUID();
  const release = await request(name, "the first").acquired;
  const second = request(name, "the second");
  t.equal(await Promise.race([second.holder, second.acquired]), "the first");
  release();
  t.teardown(await second.acquired);

  const cancel = new AbortController();
  const third = request(name, "the third", cancel.signal);
  t.equal(await third.holder, "the second");
  cancel.abort();
  await t.rejects(third.acquired, { name: "AbortError" }, "a wait can be cancelled");
});

t.test("the lock of a killed process is free", async (t) => {
  const name = randomUUID();
  const module = JSON.stringify(import.meta.resolve("../../scripts/host-lock.mjs"));
  const program = `const { acquireHostLock } = await import(${module});
    await acquireHostLock("${name}", { description: "the child" });
    console.log("locked");
    process.stdin.resume();`;
  const child = spawn(process.execPath, ["--input-type=module", "--eval", program]);
  await once(child.stdout, "data");
  const next = request(name, "the test");
  t.equal(await next.holder, "the child");
  child.kill("SIGKILL");
  t.teardown(await next.acquired);
});
