import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { EventView, StatusView, TaskView } from "../../src/api/index.ts";
import { isLong, notLong } from "../long.ts";
import { program, rests, Scene } from "./attention/scene.ts";
import { serviceFaults } from "./attention/service-faults.ts";
import { shortDirectory } from "./directory.ts";

/**
 * Faults made on purpose, on daemons that run plain processes. Of each: the sentence names the
 * cause, watch and `status` have the same words, the remedy works as typed, and then it goes.
 */

const long = { skip: notLong ?? false };

t.test("what needs a person, on three machines", { timeout: 900_000 }, async (t) => {
  await using scene = new Scene(shortDirectory(t), "127.0.202");
  const flags = ["--https-port=18443"];
  for (let i = 0; i < 3; i += 1) await scene.add({ flags });
  const [n1, n2, n3] = [scene.node(1), scene.node(2), scene.node(3)];
  const votersAre = (count: number) =>
    scene.until(`${count} vote`, async () => {
      const views = await Promise.all([n1, n2].map((node) => node.get<StatusView>("/v1/status")));
      return views.every((view) => view?.quorum.votersAlive === count && view.quorum.hasQuorum);
    });

  await t.test("services", async (t) => {
    t.jobs = 6;
    void t.test("an ordinary start and a healthy update need nobody", async (t) => {
      const rest = { deploy: { replicas: 2, update_config: { monitor: "1s" } } };
      const healthcheck = { test: ["CMD", "true"], interval: "1s" };
      const depends_on = { db: { condition: "service_healthy" } };
      const db = program(rests, { healthcheck });
      await scene.up("calm", { db, web: program(rests, { ...rest, depends_on }) });
      await scene.serves("calm/web", 2);
      await scene.type("skein restart calm/web");
      t.strictSame(
        scene.shown.filter(({ namespace }) => namespace === "calm"),
        [],
      );
    });
    for (const { name, isQuick, run } of serviceFaults) {
      void t.test(name, { ...(!isQuick && long), timeout: 400_000 }, (t) => run(t, scene));
    }
  });

  await t.test("[M2] [N2] any machine lists the tasks of all, by namespace", async (t) => {
    const tasks = await n3.json<TaskView[]>("ps", "-n", "many");
    t.strictSame(tasks.map(({ node, status }) => `${node} ${status}`).sort(), [
      "n1 running",
      "n2 running",
      "n3 running",
    ]);
    const table = await scene.type("skein ps", { on: n2 });
    t.match(table, /^\S*db\.1 +running .* calm .*^\S*web\.\d +running .* many /ms);
  });

  await t.test("[N3] any machine tells what happened to a task, by reason and time", async (t) => {
    const ask = (...more: readonly string[]) =>
      n3.json<EventView[]>("events", "dies/web.1", "--reason", "Restarted", ...more);
    const events = await ask("--since", "1h");
    t.strictSame(
      new Set(events.map(({ object, reason }) => `${object} ${reason}`)),
      new Set(["task/dies/web.1 Restarted"]),
    );
    t.match(events[0]?.message, /exit code 3/);
    t.strictSame(await ask("--since", new Date().toISOString()), []);
  });

  await scene.clear();

  await t.test("a drain cannot end", long, async (t) => {
    const placement = { constraints: ["node.hostname == n2"] };
    await scene.up("tied", { db: program(rests, { deploy: { placement } }) });
    await scene.serves("tied/db");
    await scene.type("skein node drain -d n2");
    const item = await scene.tells(t, {
      object: "node/n2",
      reason: "drain_blocked",
      severity: "warning",
      cause:
        /^n2 does not empty, as 1 task of tied\/db has no other place: only n2 could take it\.$/,
    });
    await scene.act(item, /Resume/);
    await scene.isOver(t, item);
    await scene.clear();
  });

  await votersAre(3);

  await t.test("the only machine that a service may use is lost", async (t) => {
    const placement = { constraints: ["node.hostname == n3"] };
    await n3.stop("SIGKILL");
    const item = await scene.tells(t, {
      object: "node/n3",
      reason: "node_lost",
      cause: /n3 (?:has ended|does not answer)/,
      askedOn: n2,
      hasOwnTime: true,
    });
    await scene.up("alone", { db: program(rests, { deploy: { placement } }) });
    const missing = await scene.tells(t, {
      object: "service/alone/db",
      reason: "no_place",
      cause: /^Its task has no place: only n3 could take it, which does not answer\.$/,
      remedy: /^Bring back n3/,
      askedOn: n2,
    });
    await n3.start(undefined);
    await scene.isOver(t, item);
    await scene.isOver(t, missing);
  });

  await t.test("the quorum is lost", async (t) => {
    await votersAre(3);
    await Promise.all([n2.stop("SIGKILL"), n3.stop("SIGKILL")]);
    const item = await scene.tells(t, {
      object: "cluster",
      reason: "no_quorum",
      cause: /^There is no quorum, as n2 and n3 do not answer and only 1 of 3 voters is left/,
      remedy: /^Bring back n2 and n3/,
      askedOn: n1,
    });
    if (isLong) {
      await scene.type("skein scale alone/db=5", { statuses: [5] });
      await n1.stop("SIGTERM");
    }
    await Promise.all([n2.start(undefined), n3.start(undefined)]);
    if (isLong) {
      await scene.until("two decide", async () => {
        return (await n2.get<StatusView>("/v1/status"))?.quorum.hasQuorum;
      });
      await scene.type("skein scale -d alone/db=2", { on: n2 });
      await n1.start(undefined);
    }
    await scene.isOver(t, item);
  });

  await t.test("a change that waited for the quorum is overtaken", long, async (t) => {
    const item = await scene.tells(t, {
      object: "node/n1",
      reason: "change_refused",
      severity: "warning",
      cause: /^"scale alone\/db=5", queued on n1, was not made: /,
      askedOn: n1,
    });
    await scene.act(item, /Drop it/);
    await scene.isOver(t, item);
  });

  await t.test("a clock is hours ahead when its machine starts", long, async (t) => {
    const file = join(scene.directory, "ahead");
    writeFileSync(file, "1");
    const clock = import.meta.resolve("../certificates/moved-clock.mjs");
    const variables = [`NODE_OPTIONS=--import=${clock}`, `CLOCK_AHEAD_FILE=${file}`];
    const n4 = await scene.add({ flags, variables });
    await n4.stop("SIGTERM");
    writeFileSync(file, String(3 * 3_600_000));
    await n4.start(undefined);
    const item = await scene.tells(t, {
      object: "node/n4",
      reason: "clock_wrong",
      severity: "warning",
      cause: /^The clock of n4 is 3 h ahead of that of the others/,
      remedy: /NTP/,
      askedOn: n2,
      hasOwnTime: true,
    });
    t.ok(Date.parse(item.since) <= Date.now(), "since a time that is past");
    writeFileSync(file, "1");
    await scene.isOver(t, item);
  });

  await t.test("a machine is gone for good", long, async (t) => {
    await scene.node(4).remove();
    const item = await scene.tells(t, {
      object: "node/n4",
      reason: "node_lost",
      cause: /n4/,
      askedOn: n2,
      hasOwnTime: true,
    });
    await scene.act(item, /Remove/);
    await scene.isOver(t, item);
  });
});

const noMount = process.getuid?.() === 0 ? long : { skip: "needs root, for a small disk" };

t.test("a disk fills up", { ...noMount, timeout: 300_000 }, async (t) => {
  const directory = shortDirectory(t);
  const disk = join(directory, "n1");
  mkdirSync(disk);
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=400m,mode=700", "tmpfs", disk]);
  using _mounted = { [Symbol.dispose]: () => void execFileSync("umount", ["-l", disk]) };
  await using scene = new Scene(directory, "127.0.204");
  await scene.add();
  execFileSync("fallocate", ["-l", "365m", join(disk, "filler")]);
  const item = await scene.tells(t, {
    object: "node/n1",
    reason: "disk_full",
    severity: "warning",
    cause: /^The disk of n1 is 9\d % full/,
    remedy: /^Free space on n1/,
  });
  rmSync(join(disk, "filler"));
  await scene.isOver(t, item);
});
