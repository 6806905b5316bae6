import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import t, { type Test } from "tap";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { CgroupPauses } from "../../../src/agent/runtime/io/cgroup-pauses.ts";
import { silentLogger as logger } from "../../../src/lib/index.ts";
import { systemClock as clock } from "../../../src/lib/io/system.ts";
import { shortDirectory } from "../../e2e/directory.ts";
import { until } from "../../until.ts";

const signal = new AbortController().signal;
const long = { limitMs: 60_000, signal };
const containers = (...ids: string[]) => ids.map((id) => ({ id }) as Container);

/** Plain files stand in for the freezers of the containers `db` and `app`. */
function arrange(t: Test) {
  const root = shortDirectory(t);
  const findFreezer = ({ id }: { id: string }) => `${root}/${id}/freezer.state`;
  const setState = (id: string, state: string) => writeFileSync(findFreezer({ id }), state);
  for (const id of ["db", "app"]) {
    mkdirSync(`${root}/${id}`);
    setState(id, "THAWED");
  }
  const record = `${root}/record`;
  const stateOf = (id: string) => readFileSync(findFreezer({ id }), "utf8").trim();
  const open = () => new CgroupPauses({ record, clock, logger, findFreezer });
  return { root, record, open, stateOf, setState };
}

/** Starts a daemon that pauses `db`, and then sends itself a signal. */
async function pauseAndSignal(t: Test, root: string, name: string, limitMs: number) {
  const source = (path: string) => new URL(`../../../src/${path}.ts`, import.meta.url);
  const script = `
    import { CgroupPauses } from "${source("agent/runtime/io/cgroup-pauses")}";
    import { systemClock as clock } from "${source("lib/io/system")}";
    const findFreezer = () => "${root}/db/freezer.state";
    const pauses = new CgroupPauses({ record: "${root}/record", clock, findFreezer });
    const pause = await pauses.pause([{}], { limitMs: ${limitMs}, signal: new AbortController().signal });
    process.stdout.write(String(pause.isHeld()), () => process.kill(process.pid, "${name}"));`;
  const daemon = spawn(process.execPath, ["--input-type=module", "-e", script]);
  t.teardown(() => void daemon.kill("SIGKILL"));
  const [output] = await once(daemon.stdout, "data");
  t.equal(String(output), "true", "the container was paused");
}

t.test("a pause holds all its containers until it is disposed", async (t) => {
  const { open, stateOf, record } = arrange(t);
  const pauses = open();
  const startMs = clock.now();
  const pause = await pauses.pause(containers("db", "app"), long);
  t.strictSame([stateOf("db"), stateOf("app"), pause.isHeld()], ["FROZEN", "FROZEN", true]);
  t.ok(pauses.overlaps(clock.now(), clock.now()));
  await pause[Symbol.asyncDispose]();
  t.strictSame([stateOf("db"), stateOf("app"), existsSync(record)], ["THAWED", "THAWED", false]);
  t.ok(pauses.overlaps(startMs, clock.now()));
  t.notOk(pauses.overlaps(clock.now() + 1, clock.now() + 2));
});

t.test("a pause ends at its limit, and is then no longer held", async (t) => {
  const { open, stateOf } = arrange(t);
  await using pause = await open().pause(containers("db"), { limitMs: 100, signal });
  await until("the limit", () => stateOf("db") === "THAWED");
  t.notOk(pause.isHeld());
});

t.test("a pause is not held once somebody else has resumed a container", async (t) => {
  const { open, setState } = arrange(t);
  await using pause = await open().pause(containers("db", "app"), long);
  setState("app", "THAWED");
  t.notOk(pause.isHeld());
});

t.test("a container that the operator has paused stays paused", async (t) => {
  const { open, stateOf, setState } = arrange(t);
  setState("app", "FROZEN");
  const pause = await open().pause(containers("db", "app"), long);
  t.ok(pause.isHeld());
  await pause[Symbol.asyncDispose]();
  open();
  t.strictSame([stateOf("db"), stateOf("app")], ["THAWED", "FROZEN"]);
});

for (const [fault, name, limitMs] of [
  ["dies, at once", "SIGKILL", 600_000],
  ["hangs, at its limit", "SIGSTOP", 1_000],
] as const) {
  t.test(`a pause ends if its daemon ${fault}`, async (t) => {
    const { root, stateOf, record } = arrange(t);
    await pauseAndSignal(t, root, name, limitMs);
    await until("the end of the pause", () => !existsSync(record));
    t.equal(stateOf("db"), "THAWED");
  });
}

t.test("a daemon that starts ends the pause of processes that were all killed", async (t) => {
  const { root, open, stateOf, setState, record } = arrange(t);
  setState("db", "FROZEN");
  writeFileSync(record, `${root}/gone/freezer.state\n${root}/db/freezer.state`);
  open();
  t.strictSame([stateOf("db"), existsSync(record)], ["THAWED", false]);
});

t.test("with cgroup v2, a pause begins only when all processes have stopped", async (t) => {
  const root = shortDirectory(t);
  const findFreezer = () => `${root}/cgroup.freeze`;
  writeFileSync(findFreezer(), "0\n");
  writeFileSync(`${root}/cgroup.events`, "populated 1\nfrozen 0\n");
  const pauses = new CgroupPauses({ record: `${root}/record`, clock, logger, findFreezer });
  const starting = pauses.pause(containers("db"), long);
  await until("the request", () => readFileSync(findFreezer(), "utf8") === "1\n");
  t.equal(await Promise.race([starting, "waiting"]), "waiting");
  writeFileSync(`${root}/cgroup.events`, "populated 1\nfrozen 1\n");
  await (await starting)[Symbol.asyncDispose]();
  t.equal(readFileSync(findFreezer(), "utf8"), "0\n");
});

t.test("only a cgroup that is named after the container can be paused", async (t) => {
  const pauses = new CgroupPauses({ record: `${shortDirectory(t)}/record`, clock, logger });
  t.notOk(pauses.canPause({ id: "f".repeat(64), pid: process.pid } as Container));
  t.notOk(pauses.canPause({ id: "f".repeat(64) } as Container));
});
