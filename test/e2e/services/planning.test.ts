import t from "tap";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import type { NodeView, TaskView } from "../../../src/api/contract/index.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, whyNoNode } from "../one-node.ts";
import { joinCluster } from "../process-cluster.ts";

/** `why`, `plan`, `history` and `rollback` through the CLI, on the real engine. */

const skip = await whyNoNode();

t.test("explaining and predicting scheduling decisions", { skip, timeout: 380_000 }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await OneNode.start(directory, "127.0.70.1");
  const { node } = one;
  const other = new DemoNode({ name: "n2", address: "127.0.70.2", directory, runtime: "docker" });
  t.teardown(async () => await other.remove());
  const web = (colour: string, more: object = {}) => ({
    ...shell("exec sleep 1000"),
    environment: { COLOUR: colour },
    deploy: { replicas: 2, update_config: { monitor: "1s" } },
    ...more,
  });
  const large = { ...shell("sleep 1"), deploy: { resources: { reservations: { cpus: "1000" } } } };

  await t.test("why shows a task's node, its age and each node's eligibility", async (t) => {
    const up = await one.up({ web: web("red") });
    t.equal(up.status, 0, up.stderr);
    const { stdout } = await node.skein("why", "web.1");
    t.match(stdout, /^kinds\/web {2}revision 1 {2}\(state at log index \d+, leader n1\)$/m);
    t.match(stdout, /^web\.1 {2}Running on n1 for \d+s {2}\(revision 1, log index \d+\)$/m);
    t.match(stdout, /^ {2}started {3}Fills an empty slot of the service\.$/m);
    t.match(
      stdout,
      /^ {2}placed {4}n1 had 0 of this service staying, .* No other node could take it/m,
    );
    t.match(stdout, /^ {2}n1 {2}yes {2}2 of this service, 2 tasks in total/m);
    t.notMatch(stdout, /web\.2/, "only the requested task");
    t.equal((await node.skein("why", "web.9")).status, 6);
  });

  await t.test("why explains a pending task with numbers and a remedy", async (t) => {
    await one.up({ large }, "--no-wait");
    await one.until("it is pending", 10_000, async () => {
      return (await node.skein("why", "large")).stdout.includes("pending");
    });
    const { stdout } = await node.skein("why", "large");
    t.match(
      stdout,
      /kinds\/large\.1 is pending:\n {2}n1 {2}no {3}1000 CPUs needed, [\d.]+ of \d+ free/,
    );
    t.match(stdout, /Would be placed by: a node with 1000 CPUs; the largest has \d+\./);
  });

  await t.test(
    "plan simulates added nodes, failures and scaling, and changes nothing",
    async (t) => {
      const before = await node.json<TaskView[]>("ps", "web");
      const more = await node.skein("plan", "--add-node", "1024cpu/8g");
      t.match(more.stdout, /kinds\/large: 0 -> 1 task\n {2}1 {2}new -> new-1/);
      const gone = await node.skein("plan", "--kill", "n1");
      t.match(gone.stdout, /kinds\/web: 2 -> 0 tasks\n {2}1 {2}n1 -> stopped/);
      t.match(gone.stdout, /^Only 0 of 1 voters would be left/m);
      const scaled = await node.skein("plan", "--scale", "web=4", "--exit-code");
      t.match(scaled.stdout, /kinds\/web: 2 -> 4 tasks/);
      t.equal(scaled.status, 10);
      t.equal((await node.skein("plan", "--add-node", "much")).status, 2);
      t.equal((await node.skein("plan", "--kill", "n9")).status, 6);
      t.strictSame(
        (await node.json<TaskView[]>("ps", "web")).map(({ id }) => id),
        before.map(({ id }) => id),
      );
    },
  );

  await t.test("history shows what changed, rollback brings it back", async (t) => {
    t.equal((await one.up({ web: web("blue") })).status, 0);
    const { stdout } = await node.skein("history", "web");
    t.match(stdout, /^2 .* submitted .*environment COLOUR changed .*current$/m);
    const back = await node.skein("rollback", "web");
    t.equal(back.status, 0, back.stderr);
    t.match(back.stdout, /environment COLOUR changed \(back to revision 1\)/);
    const [{ revision = 0 } = {}] = await node.json<TaskView[]>("ps", "web");
    t.equal(revision, 3);
    t.match(await node.skein("rollback", "web", "--to", "3"), {
      status: 0,
      stderr: /runs already/,
    });
  });

  await t.test(
    "a task that fits on no node stays pending until capacity is freed; smaller ones are placed",
    async (t) => {
      await joinCluster([node], [other]);
      let cpus = 0;
      await one.until("both have reported their capacity", 30_000, async () => {
        const nodes = (await node.get<NodeView[]>("/v1/nodes")) ?? [];
        cpus = Math.min(...nodes.map(({ cpu }) => cpu.capacityMillis)) / 1_000;
        return nodes.length === 2 && cpus > 0;
      });
      const reserving = (part: number, deploy: object = {}) => ({
        ...shell("exec sleep 1000"),
        deploy: { ...deploy, resources: { reservations: { cpus: String(part * cpus) } } },
      });
      const runs = async (name: string) =>
        (await node.json<TaskView[]>("ps", name)).some(({ status }) => status === "running");

      const half = await one.up({ half: reserving(0.5, { mode: "global" }) });
      t.equal(half.status, 0, half.stderr);
      const more = await one.up({ more: reserving(0.75) }, "--no-wait");
      t.equal(more.status, 0, more.stderr);
      const each = `no +${0.75 * cpus} CPUs needed, ${0.5 * cpus} of ${cpus} free`;
      const waits = new RegExp(`kinds/more\\.1 is pending:\n +n1 +${each}\n +n2 +${each}`);
      await one.until("it is pending on both nodes", 20_000, async () => {
        return waits.test((await node.skein("why", "more")).stdout);
      });
      const less = await one.up({ less: reserving(0.45) });
      t.equal(less.status, 0, less.stderr);
      t.ok(await runs("less"));
      t.notOk(await runs("more"), "it does not fit yet");
      t.equal((await node.skein("rm", "half")).status, 0);
      await one.until("it starts once there is capacity", 20_000, () => runs("more"));
    },
  );
});
