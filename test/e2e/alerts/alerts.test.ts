import { execFileSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import t from "tap";
import type { EventView, StatusView, TaskView } from "../../../src/api/contract/index.ts";
import { isLong, notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { isSlowDiskAlert } from "../slow-disk.ts";
import { AlertCluster, program, sleepCommand } from "./alert-cluster.ts";
import { serviceFaults } from "./service-faults.ts";

/**
 * Injects faults into daemons with the process runtime. Each alert must name the cause, read the
 * same in the watch and in `skein status`, suggest a command that works, and then clear.
 */

function readProxyPid(log: string): number {
  const started = readFileSync(log, "utf8").match(/.*"proxy started".*/g);
  return JSON.parse(started?.at(-1) ?? "").pid;
}

const long = { skip: notLong ?? false };

t.test("alerts on three nodes", { timeout: 1_500_000 }, async (t) => {
  await using cluster = new AlertCluster(shortDirectory(t), "127.0.202");
  const flags = ["--https-port=18443"];
  for (let i = 0; i < 3; i += 1) await cluster.add({ flags });
  const [n1, n2, n3] = [cluster.node(1), cluster.node(2), cluster.node(3)];
  const waitForVoters = (count: number) =>
    cluster.until(`${count} voters are alive`, async () => {
      const views = await Promise.all([n1, n2].map((node) => node.get<StatusView>("/v1/status")));
      return views.every((view) => view?.quorum.votersAlive === count && view.quorum.hasQuorum);
    });

  await t.test("services", async (t) => {
    t.jobs = 6;
    void t.test("a normal start and a healthy update raise no alert", async (t) => {
      const rest = { deploy: { replicas: 2, update_config: { monitor: "1s" } } };
      const healthcheck = { test: ["CMD", "true"], interval: "1s" };
      const depends_on = { db: { condition: "service_healthy" } };
      const db = program(sleepCommand, { healthcheck });
      // Its next run is further away than the longest timer.
      const yearly = program("true", { "x-schedule": { cron: "0 0 29 2 *" } });
      await cluster.up("calm", { db, yearly, web: program(sleepCommand, { ...rest, depends_on }) });
      await cluster.waitUntilServing("calm/web", 2);
      await cluster.run("skein restart calm/web");
      t.strictSame(
        cluster.seenAlerts.filter(({ namespace }) => namespace === "calm"),
        [],
      );
    });
    for (const { name, isQuick, run } of serviceFaults) {
      void t.test(name, { ...(!isQuick && long), timeout: 400_000 }, (t) => run(t, cluster));
    }
  });

  await t.test("any node lists all tasks, filtered by namespace", async (t) => {
    const tasks = await n3.json<TaskView[]>("ps", "-n", "many");
    t.strictSame(tasks.map(({ node, status }) => `${node} ${status}`).sort(), [
      "n1 running",
      "n2 running",
      "n3 running",
    ]);
    const table = await cluster.run("skein ps", { on: n2 });
    t.match(table, /^\S*db\.1 +running .* calm .*^\S*web\.\d +running .* many /ms);
  });

  await t.test("any node lists a task's events, filtered by reason and time", async (t) => {
    const listEvents = (...more: readonly string[]) =>
      n3.json<EventView[]>("events", "dies/web.1", "--reason", "Restarted", ...more);
    const events = await listEvents("--since", "1h");
    t.strictSame(
      new Set(events.map(({ object, reason }) => `${object} ${reason}`)),
      new Set(["task/dies/web.1 Restarted"]),
    );
    t.match(events[0]?.message, /exit code 3/);
    t.strictSame(await listEvents("--since", new Date().toISOString()), []);
  });

  await cluster.clear();

  // Doctor checks the whole cluster, so no other fault may be active.
  await t.test("doctor lists an alert as a warning, and succeeds", async (t) => {
    const resources = { reservations: { cpus: "1000" } };
    await cluster.up("huge", { web: program(sleepCommand, { deploy: { resources } }) });
    await cluster.expectAlert(t, {
      object: "service/huge/web",
      reason: "no_place",
      cause: /reserves 1000 CPUs/,
    });
    t.match(await cluster.run("skein doctor"), /warning: .* service\/huge\/web \(no_place\)/);
    await cluster.clear();
  });

  await t.test("a drain that cannot finish raises drain_blocked", long, async (t) => {
    const placement = { constraints: ["node.hostname == n2"] };
    await cluster.up("tied", { db: program(sleepCommand, { deploy: { placement } }) });
    await cluster.waitUntilServing("tied/db");
    await cluster.run("skein node drain -d n2");
    const alert = await cluster.expectAlert(t, {
      object: "node/n2",
      reason: "drain_blocked",
      severity: "warning",
      cause:
        /^The drain of n2 is blocked, because 1 task of tied\/db cannot be rescheduled: only n2 could run it\.$/,
    });
    await cluster.runAction(alert, /Resume/);
    await cluster.expectCleared(t, alert);
    await cluster.clear();
  });

  await waitForVoters(3);

  await t.test("a proxy that cannot start raises proxy_down", async (t) => {
    const log = join(n3.dataDirectory, "proxy.log");
    const pid = readProxyPid(log);
    rmSync(log);
    mkdirSync(log);
    process.kill(pid, "SIGKILL");
    const alert = await cluster.expectAlert(t, {
      object: "node/n3",
      reason: "proxy_down",
      cause: /^The proxy of n3 does not start, so its ports are closed; .*proxy\.log: it is a dir/,
      remedy: /^Fix the cause on n3/,
    });
    rmSync(log, { recursive: true });
    await cluster.expectCleared(t, alert);
  });

  await t.test("a hung proxy raises proxy_down", long, async (t) => {
    const pid = readProxyPid(join(n3.dataDirectory, "proxy.log"));
    process.kill(pid, "SIGSTOP");
    // If the test fails, a stopped process would survive the node's teardown.
    t.teardown(() => cluster.run(`kill -CONT ${pid}`, { statuses: [0, 1] }));
    const alert = {
      object: "node/n3",
      reason: "proxy_down",
      cause: /^The proxy of n3 hangs, and none of its ports respond\.$/,
    };
    const remedy = { label: "Fix on n3", command: `sudo kill -9 ${pid}` };
    t.match((await cluster.expectAlert(t, alert)).actions[0], remedy);
    await n3.stop("SIGTERM");
    await n3.start(undefined);
    const again = await cluster.expectAlert(t, { ...alert, hasOwnTime: true });
    t.match(again.actions[0], remedy, "a restarted daemon suggests the same remedy");
    await cluster.run(`kill -9 ${pid}`);
    await cluster.expectCleared(t, alert);
  });

  await waitForVoters(3);

  await t.test("losing the only eligible node raises node_lost and no_place", async (t) => {
    const placement = { constraints: ["node.hostname == n3"] };
    await n3.stop("SIGKILL");
    const alert = await cluster.expectAlert(t, {
      object: "node/n3",
      reason: "node_lost",
      cause: /n3 (?:has exited|is unreachable)/,
      statusNode: n2,
      hasOwnTime: true,
    });
    await cluster.up("alone", { db: program(sleepCommand, { deploy: { placement } }) });
    const missing = await cluster.expectAlert(t, {
      object: "service/alone/db",
      reason: "no_place",
      cause: /^Its task is pending: only n3, which is unreachable, could run it\.$/,
      remedy: /^Bring back n3/,
      statusNode: n2,
    });
    if (isLong) await cluster.expectDoctorFinding(t, alert, /^problem: .*\bn3\b/m);
    await n3.start(undefined);
    await cluster.expectCleared(t, alert);
    await cluster.expectCleared(t, missing);
  });

  await t.test("losing the quorum raises no_quorum", async (t) => {
    await waitForVoters(3);
    await Promise.all([n2.stop("SIGKILL"), n3.stop("SIGKILL")]);
    const alert = await cluster.expectAlert(t, {
      object: "cluster",
      reason: "no_quorum",
      cause:
        /^There is no quorum, because n2 and n3 are unreachable and only 1 of 3 voters is left/,
      remedy: /^Bring back n2 and n3/,
      statusNode: n1,
    });
    if (isLong) {
      await cluster.expectDoctorFinding(t, alert, /^problem: .*\bn2\b/m);
      await cluster.run(`skein up -f ${join(cluster.directory, "alone.yaml")}`, { statuses: [5] });
      await cluster.run("skein scale alone/db=5", { statuses: [5] });
      await n1.stop("SIGTERM");
    }
    await Promise.all([n2.start(undefined), n3.start(undefined)]);
    if (isLong) {
      await cluster.until("n2 and n3 have a quorum", async () => {
        return (await n2.get<StatusView>("/v1/status"))?.quorum.hasQuorum;
      });
      await cluster.run("skein scale -d alone/db=2", { on: n2 });
      await n1.start(undefined);
    }
    await cluster.expectCleared(t, alert);
  });

  await t.test("a queued change that conflicts raises change_refused", long, async (t) => {
    const alert = await cluster.expectAlert(t, {
      object: "node/n1",
      reason: "change_refused",
      severity: "warning",
      cause: /^"scale alone\/db=5", queued on n1, was rejected: /,
      statusNode: n1,
    });
    await cluster.runAction(alert, /Discard/);
    await cluster.expectCleared(t, alert);
  });

  await t.test("a node whose HTTP port is in use raises port_closed", long, async (t) => {
    const other = createServer().listen(8080, "127.0.202.4");
    t.teardown(() => void other.close());
    await once(other, "listening");
    await cluster.add({ flags });
    const alert = await cluster.expectAlert(t, {
      object: "node/n4",
      reason: "port_closed",
      cause: /^On n4, port 8080 .*wanted by the HTTP routes, is taken by another process\.$/,
      remedy: /^Stop that process/,
      statusNode: n2,
    });
    await cluster.expectDoctorFinding(t, alert, /^problem: n4 cannot serve a port/m);
    t.match(alert.actions[0], {
      label: "Find process on n4",
      command: "sudo ss -tulnp sport = :8080",
    });
    t.match(await cluster.run("ss -tulnp sport = :8080"), `pid=${process.pid},`);
    other.close();
    await cluster.expectCleared(t, alert);
  });

  await t.test("a daemon with a different issuer raises issuer_differs", long, async (t) => {
    // This URL is never contacted, since the cluster keeps its issuer.
    await cluster.restart(4, { flags: [...flags, "--issuer=https://127.0.202.4:14000/dir"] });
    const alert = await cluster.expectAlert(t, {
      object: "cluster",
      reason: "issuer_differs",
      severity: "warning",
      cause: /^The cluster's issuer is local, but a different one is configured on n4\.$/,
      remedy: /the same --issuer/,
      statusNode: n2,
      hasOwnTime: true,
    });
    await cluster.runAction(alert, /Certificates/);
    await cluster.restart(4, { flags: [...flags, "--issuer=local"] });
    await cluster.expectCleared(t, alert);
  });

  await t.test("a clock that is hours ahead at startup raises clock_wrong", long, async (t) => {
    const file = join(cluster.directory, "ahead");
    writeFileSync(file, String(3 * 3_600_000));
    const clock = import.meta.resolve("../../features/certificates/moved-clock.mjs");
    const variables = [`NODE_OPTIONS=--import=${clock}`, `CLOCK_AHEAD_FILE=${file}`];
    await cluster.restart(4, { flags, variables });
    const alert = await cluster.expectAlert(t, {
      object: "node/n4",
      reason: "clock_wrong",
      severity: "warning",
      cause: /^The clock of n4 is 3 h ahead of the other nodes/,
      remedy: /NTP/,
      statusNode: n2,
      hasOwnTime: true,
    });
    t.ok(Date.parse(alert.since) <= Date.now(), "the start time is not in the future");
    await cluster.expectDoctorFinding(t, alert, /The clock of n4 is 3 h ahead/);
    writeFileSync(file, "1");
    await cluster.expectCleared(t, alert);
  });

  await t.test("starting a copy of a node raises node_copied", long, async (t) => {
    const copy = join(cluster.directory, "copy");
    execFileSync("cp", ["--archive", cluster.node(4).dataDirectory, copy]);
    const daemon = `skein daemon --data-dir ${copy} --listen 127.0.202.5:7946 --runtime process`;
    await cluster.run(`${daemon} --names off --issuer local`, { statuses: [8] });
    const alert = await cluster.expectAlert(t, {
      object: "node/n4",
      reason: "node_copied",
      severity: "warning",
      cause:
        /^A copy of n4's data directory was started in the last ten minutes: \S+\/copy on \S+; it refused to run\.$/,
      remedy: /^Delete the copy/,
      statusNode: n2,
    });
    await cluster.expectDoctorFinding(t, alert, /^problem: n4: a copy of/m);
    rmSync(copy, { recursive: true });
    await cluster.expectCleared(t, alert);
  });

  await t.test("removing a permanently lost node clears node_lost", long, async (t) => {
    await cluster.node(4).remove();
    const alert = await cluster.expectAlert(t, {
      object: "node/n4",
      reason: "node_lost",
      cause: /n4/,
      statusNode: n2,
      hasOwnTime: true,
    });
    await cluster.runAction(alert, /Remove/);
    await cluster.expectCleared(t, alert);
  });

  await t.test("recovery after losing most voters clears no_quorum", long, async (t) => {
    await cluster.clear();
    await waitForVoters(3);
    await Promise.all([n2.stop("SIGKILL"), n3.stop("SIGKILL")]);
    const alert = await cluster.expectAlert(t, {
      object: "cluster",
      reason: "no_quorum",
      cause: /^There is no quorum, because n2 and n3 are unreachable/,
      remedy: /recover the cluster/,
      statusNode: n1,
    });
    await cluster.runAction(alert, /Recover/, "recover");
    await cluster.expectCleared(t, alert);
    await cluster.up("after", { web: program(sleepCommand) });
    await cluster.waitUntilServing("after/web");
    const remaining = cluster.mirror.rows("attention").filter((alert) => !isSlowDiskAlert(alert));
    t.strictSame(remaining, []);
  });
});

const noMount = process.getuid?.() === 0 ? long : { skip: "needs root, for a small disk" };

t.test("a full disk raises disk_full", { ...noMount, timeout: 300_000 }, async (t) => {
  const directory = shortDirectory(t);
  const disk = join(directory, "n1");
  mkdirSync(disk);
  execFileSync("mount", ["-t", "tmpfs", "-o", "size=400m,mode=700", "tmpfs", disk]);
  using _mounted = { [Symbol.dispose]: () => void execFileSync("umount", ["-l", disk]) };
  await using cluster = new AlertCluster(directory, "127.0.204");
  await cluster.add();
  execFileSync("fallocate", ["-l", "365m", join(disk, "filler")]);
  const alert = await cluster.expectAlert(t, {
    object: "node/n1",
    reason: "disk_full",
    severity: "warning",
    cause: /^The disk of n1 is 9\d% full/,
    remedy: /^Free disk space on n1/,
  });
  rmSync(join(disk, "filler"));
  await cluster.expectCleared(t, alert);
});
