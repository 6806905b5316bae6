import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { ServiceView, StatusView, TaskView } from "../../../src/api/contract/index.ts";
import { docker, testImage } from "../../agent/runtime/docker-fixture.ts";
import { matchWhole } from "../../match-whole.ts";
import { until } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, whyNoNode } from "../one-node.ts";
import { joinCluster } from "../process-cluster.ts";

/** Jobs and schedules through the CLI, on the real engine. */

const skip = await whyNoNode();
const job = { mode: "replicated-job" };

t.test("jobs on the real engine", { skip, timeout: 380_000 }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await OneNode.start(directory, "127.0.71.1");
  const { node } = one;
  const others = [2, 3].map((number) => {
    const identity = { name: `n${number}`, address: `127.0.71.${number}` };
    return new DemoNode({ ...identity, directory, runtime: "docker" });
  });
  t.teardown(async () => await Promise.all(others.map((other) => other.remove())));
  const tasks = (name: string) => node.json<TaskView[]>("ps", name);
  const jobOf = async (name: string) => {
    const all = await node.json<ServiceView[]>("job", "ls");
    return all.find((each) => each.name === name)?.job;
  };

  await t.test(
    "a job that exits with 0 succeeds, is not restarted, and keeps its output",
    async (t) => {
      const up = await one.up({ migrate: { ...shell("echo migrated"), deploy: job } });
      t.equal(up.status, 0, up.stderr);
      matchWhole(t, await tasks("migrate"), [
        { phase: "Succeeded", status: "completed", exitCode: 0, restarts: 0 },
      ]);
      t.match((await node.skein("logs", "migrate")).stdout, /migrated/);
      t.match((await node.skein("ps", "migrate")).stdout, /migrate\.1 +succeeded/);
      const again = await one.up({ migrate: { ...shell("echo migrated"), deploy: job } });
      t.match(again.stdout, /no changes/);
      t.equal((await tasks("migrate")).length, 1);
    },
  );

  await t.test("a failing job is retried up to max_attempts, then fails", async (t) => {
    const up = await one.up({
      broken: {
        ...shell("echo attempt; exit 3"),
        deploy: { ...job, restart_policy: { max_attempts: 1 } },
      },
    });
    t.equal(up.status, 1, "up reports the failed run");
    t.match(up.stderr, /Run 1 of broken failed: task 1 failed 2 times: .*exit code 3/);
    const attempts = await tasks("broken");
    t.equal(attempts.length, 2);
    t.ok(attempts.every(({ phase, exitCode }) => phase === "Failed" && exitCode === 3));
    const { stdout } = await node.skein("logs", "broken");
    t.equal(stdout.match(/attempt/g)?.length, 2, "the output of each attempt is kept");
  });

  await t.test("an unschedulable task is Pending, and a started one is Running", async (t) => {
    const large = {
      ...shell("sleep 600"),
      deploy: { resources: { reservations: { cpus: "64" } } },
    };
    await one.up({ large, small: shell("sleep 600") }, "--no-wait");
    await one.until("the small one runs", 20_000, async () => {
      return (await tasks("small")).some(({ phase }) => phase === "Running");
    });
    t.match((await node.skein("ps")).stdout, /large \(1 more\) +pending +Pending .*64/);
    t.equal((await node.skein("rm", "large", "small")).status, 0);
  });

  await t.test("a finished job stays finished across a daemon restart", async (t) => {
    await node.stop("SIGKILL");
    await node.start(undefined);
    await one.until("the tasks are known again", 20_000, async () => {
      const all = await tasks("migrate");
      return all.every(({ phase }) => phase === "Succeeded");
    });
    t.match((await node.skein("logs", "migrate")).stdout, /migrated/);
    t.equal((await tasks("migrate")).length, 1);
    const running = await docker("ps", "-q", "--filter", "label=skein.service=kinds/migrate");
    t.equal(running, "");
  });

  await t.test("job run starts another run and exits with its result", async (t) => {
    const good = await node.skein("job", "run", "migrate");
    t.equal(good.status, 0, good.stderr);
    t.match(good.stdout, /run 2 of kinds\/migrate succeeded/);
    const bad = await node.skein("job", "run", "broken");
    t.equal(bad.status, 1);
    t.equal((await node.skein("job", "run", "nobody")).status, 6);
  });

  await t.test("job cancel ends a run that hangs", async (t) => {
    const up = await one.up({ hung: { ...shell("sleep 3600"), "x-schedule": "@yearly" } });
    t.equal(up.status, 0, up.stderr);
    const isRunning = async () =>
      (await docker("ps", "-q", "--filter", "label=skein.service=kinds/hung")) !== "";
    const cancel = () => node.skein(..."job cancel hung".split(" "));
    await node.skein("job", "run", "--detach", "hung");
    await until("it runs", isRunning);
    t.match(await cancel(), { status: 0, stdout: /cancelled kinds/ });
    await until("it has stopped", async () => !(await isRunning()));
    matchWhole(t, (await jobOf("hung"))?.runs, [{ state: "failed", message: /cancelled/ }]);
    t.match((await cancel()).stderr, /has no active run/);
    await node.skein("rm", "hung");
  });

  await t.test("completions and parallelism", async (t) => {
    const up = await one.up({
      batch: {
        ...shell("sleep 1"),
        deploy: { ...job, replicas: 4 },
        "x-job": { parallelism: 2 },
      },
    });
    t.equal(up.status, 0, up.stderr);
    matchWhole(t, (await jobOf("batch"))?.runs, [{ state: "succeeded", succeeded: 4, failed: 0 }]);
    t.match((await node.skein("ls")).stdout, /batch +replicated-job +0\/0 \(4\/4 completed\)/);
  });

  await t.test('a service with restart "no" that exits with 0 counts as completed', async () => {
    const once = { ...shell("echo done"), restart: "no" };
    const up = await one.up({ once });
    t.equal(up.status, 0, up.stderr);
    t.match(up.stderr, /once: .*1 completed/);
    t.match((await node.skein("ls")).stdout, /once +replicated +0\/0 \(1 completed\)/);
    // The failed job is listed as soon as its alert has begun.
    const { unsettled } = await node.json<StatusView>("status");
    t.notMatch(unsettled.map(({ service }) => service).join(), "kinds/once");
    const triggered = await node.skein("cron", "trigger", "batch");
    t.equal(triggered.status, 2);
    t.match(triggered.stderr, /kinds\/batch has no schedule.*skein job run kinds\/batch/);
  });

  await t.test("a schedule can be triggered manually, suspended and resumed", async (t) => {
    const up = await one.up({ nightly: { ...shell("echo backup"), "x-schedule": "0 3 * * *" } });
    t.equal(up.status, 0, up.stderr);
    t.equal((await tasks("nightly")).length, 0, "nothing runs before it is due");
    t.match((await node.skein("cron", "ls")).stdout, /nightly +0 3 \* \* \* +UTC +no .*T03:00:00/);
    t.equal((await node.skein("cron", "suspend", "nightly")).status, 0);
    t.match(await jobOf("nightly"), { nextDueAt: null, schedule: { isSuspended: true } });
    t.equal((await node.skein("cron", "trigger", "nightly")).status, 0);
    t.match((await node.skein("logs", "nightly")).stdout, /backup/);
    t.equal((await node.skein("cron", "resume", "nightly")).status, 0);
    t.match((await jobOf("nightly"))?.nextDueAt, /T03:00:00/);
  });

  await t.test(
    "a due run starts once despite a leader failure, and follows its overlap policy",
    async (t) => {
      await joinCluster([node], others);
      const policies = ["forbid", "allow", "replace"];
      const long = policies.map((overlap) => {
        const schedule = { cron: "* * * * *", overlap, suspend: true };
        return [overlap, { ...shell("exec sleep 1000"), "x-schedule": schedule }] as const;
      });
      const up = await one.up({
        ...Object.fromEntries(long),
        minutely: { ...shell("echo tick"), "x-schedule": "* * * * *" },
      });
      t.equal(up.status, 0, up.stderr);
      for (const name of policies) {
        t.equal((await node.skein("cron", "trigger", "--detach", name)).status, 0);
        t.equal((await node.skein("cron", "resume", name)).status, 0);
      }
      const runsOf = async (name: string) => (await jobOf(name))?.runs ?? [];
      await one.until("all were due", 75_000, async () => {
        const all = await Promise.all(policies.map(runsOf));
        return all.every((runs) => runs.some(({ trigger }) => trigger === "schedule"));
      });
      const states = async (name: string) =>
        (await runsOf(name)).slice(0, 2).map(({ trigger, state }) => `${trigger} ${state}`);
      t.strictSame(await states("forbid"), ["manual active", "schedule skipped"]);
      t.strictSame(await states("allow"), ["manual active", "schedule active"]);
      t.strictSame(await states("replace"), ["manual replaced", "schedule active"]);

      await one.until("it ran on schedule", 20_000, async () => {
        return (await runsOf("minutely")).some(({ state }) => state === "succeeded");
      });
      t.match((await node.skein("logs", "minutely")).stdout, /tick/);
      await node.stop("SIGKILL");
      const [survivor = node] = others;
      await one.until("a new leader schedules tasks", 60_000, async () => {
        const ran = await survivor.skein("run", "--rm", "-n", "kinds", testImage, "true");
        return ran.status === 0;
      });
      t.equal((await survivor.skein("cron", "suspend", "minutely")).status, 0);
      const jobs = await survivor.json<ServiceView[]>("job", "ls");
      const runs = jobs.find(({ name }) => name === "minutely")?.job?.runs ?? [];
      const due = runs.map(({ dueAt }) => dueAt);
      t.ok(due.length > 0 && due.every((time) => time?.endsWith(":00.000Z")), `${due}`);
      t.equal(new Set(due).size, due.length, "one run per due time");
      const label = "label=skein.service=kinds/minutely";
      const containers = (await docker("ps", "-aq", "--filter", label)).split("\n");
      // The next minute may have just begun, so its run may have no container yet.
      t.ok(containers.length <= due.length, "at most one container per run in the whole cluster");
      await node.start(undefined);
    },
  );
});
