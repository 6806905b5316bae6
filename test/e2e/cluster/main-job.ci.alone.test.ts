import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import type { NodeView, ServiceView, TaskView } from "../../../src/api/contract/index.ts";
import { matchWhole } from "../../match-whole.ts";
import { allowedMs } from "../../until.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { type Sample, TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** The core workflow and its failure cases, on three nodes with a Docker engine each. */

const skip = testHostsUnavailable() ?? false;
const numbers = [1, 2, 3];
const publishedPort = 8080;

t.test("a three-node cluster", { skip, timeout: 900_000 }, async (t) => {
  await using hosts = await TestHosts.start(3);
  const directory = shortDirectory(t);
  const composeFile = join(directory, "compose.yaml");

  function compose(version: string, replicas = 3): string {
    writeFileSync(
      composeFile,
      `name: shop
services:
  web:
    image: skein-test/web:${version}
    ports: ["${publishedPort}:80"]
    x-ingress: ["shop.test:80"]
    deploy:
      replicas: ${replicas}
      update_config: { parallelism: 1, order: start-first, monitor: 1s }
`,
    );
    return composeFile;
  }

  const targets = (hostNumbers: readonly number[]) =>
    hostNumbers.map((number) => ({ host: hosts.address(number), port: publishedPort }));

  const watch = new ClusterObserver(t, hosts, numbers);
  const failures = (samples: readonly Sample[]) =>
    samples.filter((sample) => sample.status !== 200);

  await t.test("1. daemons join by address, and are refused without a valid token", async (t) => {
    hosts.startDaemon(1);
    await watch.until(
      "the first daemon responds",
      20_000,
      async () => (await watch.nodes(1)).length === 1,
    );
    const token = (await hosts.skein(1, "token", "create")).stdout.trim();

    const wrong = await hosts.skein(
      2,
      "daemon",
      "--join",
      "10.98.0.1:7946",
      "--token",
      `${token.slice(0, -6)}AAAAAA`,
    );
    t.not(wrong.status, 0, "a wrong token");
    t.match(wrong.stderr, /token/i);
    const none = await hosts.skein(2, "daemon", "--join", "10.98.0.1:7946");
    t.equal(none.status, 2, "no token");
    t.match(none.stderr, /token/i);
    const unreachable = await hosts.skein(
      2,
      "daemon",
      "--join",
      "10.98.0.77:7946",
      "--token",
      token,
    );
    t.equal(unreachable.status, 9, `an unreachable address: ${unreachable.stderr}`);
    t.match(unreachable.stderr, /10\.98\.0\.77:7946/);

    for (const number of [2, 3]) {
      hosts.startDaemon(number, "--join", "10.98.0.1:7946", "--token", token);
    }
    const took = await watch.until("three nodes ready everywhere, one leader", 30_000, async () => {
      for (const number of numbers) {
        const list = await watch.nodes(number);
        const ready = list.filter((node) => node.status === "ready");
        const leaders = list.filter((node) => node.role === "leader");
        if (ready.length !== 3 || leaders.length !== 1) return false;
      }
      return true;
    });
    t.ok(took < allowedMs(10_000), "within 10 s of the last start");
    const seen = await Promise.all(
      numbers.map(async (number) => (await watch.nodes(number)).map((node) => node.id)),
    );
    t.strictSame(seen[1], seen[0]);
    t.strictSame(seen[2], seen[0]);
    await watch.until("three voters", 20_000, async () => (await watch.voters(1)) === 3);
  });

  await t.test(
    "2. replicas are spread over the nodes, and every node serves requests",
    async (t) => {
      const up = await hosts.skein(2, "up", "-f", compose("1"));
      t.equal(up.status, 0, up.stderr);
      t.strictSame(
        [...watch.containers().values()].map((ids) => ids.length),
        [1, 1, 1],
      );
      for (const number of numbers) {
        const nodes = await hosts.skeinJson<NodeView[]>(number, "node", "ls");
        const tasks = await hosts.skeinJson<TaskView[]>(number, "ps");
        const all = ["m1", "m2", "m3"];
        t.strictSame(nodes.map(({ name }) => name).toSorted(), all, `m${number} lists all nodes`);
        t.strictSame(tasks.map(({ node }) => node).toSorted(), all, "and their tasks");
      }
      const samples = await hosts.request(targets(numbers), 300);
      t.strictSame(failures(samples), []);
      const counts = new Map<string, number>();
      for (const { body = "" } of samples) counts.set(body, (counts.get(body) ?? 0) + 1);
      t.equal(counts.size, 3);
      for (const [body, count] of counts) t.ok(Math.abs(count - 100) <= 15, `${body}: ${count}`);
      const byName = { host: hosts.address(3), port: 80, hostHeader: "shop.test" };
      t.strictSame(failures(await hosts.request([byName], 6)), [], "by host name");
    },
  );

  await t.test("2. six equal tasks are spread evenly, and a busier node gets fewer", async (t) => {
    const spread = (name: string, replicas: number, overrides: object = {}) => {
      const file = join(directory, `${name}.yaml`);
      const deploy = { replicas, update_config: { monitor: "1s" }, ...overrides };
      const service = { image: "skein-test/web:1", deploy };
      writeFileSync(file, JSON.stringify({ name: "spread", services: { [name]: service } }));
      return hosts.skein(1, "up", "-f", file);
    };
    const countPerNode = async (name: string) => {
      const tasks = (await watch.tasks(2)).filter(({ service }) => service === name);
      return numbers.map((number) => tasks.filter(({ node }) => node === `m${number}`).length);
    };
    t.match(await spread("equal", 6), { status: 0 });
    t.strictSame(await countPerNode("equal"), [2, 2, 2]);
    const first = { placement: { constraints: ["node.hostname == m1"] } };
    t.match(await spread("busy", 2, first), { status: 0 });
    t.match(await spread("next", 2), { status: 0 });
    t.strictSame(await countPerNode("next"), [0, 1, 1]);
    t.match(await hosts.skein(1, "ns", "rm", "spread"), { status: 0 });
  });

  await t.test("deploying the same file again changes nothing", async (t) => {
    const before = watch.allContainers();
    const up = await hosts.skein(3, "up", "-f", composeFile);
    t.match(up, { status: 0, stdout: /no changes/ });
    t.strictSame(watch.allContainers(), before);
  });

  await t.test("3. scaling keeps the existing containers", async (t) => {
    const before = watch.allContainers();
    t.match(await hosts.skein(1, "scale", "web=5"), { status: 0 });
    const five = watch.allContainers();
    t.equal(five.length, 5);
    t.strictSame(
      before.filter((id) => !five.includes(id)),
      [],
    );
    const load = hosts.startLoad({ targets: targets(numbers), intervalMs: 10 });
    await load.started;
    t.match(await hosts.skein(3, "scale", "web=3"), { status: 0 });
    t.strictSame(watch.allContainers().toSorted(), before.toSorted(), "the newest are gone");
    t.strictSame(failures(await load.stop()), [], "no request failed");
  });

  for (const args of [["rm", "-f"], ["kill"]]) {
    await t.test(`4. docker ${args.join(" ")} of a container: replaced within 5 s`, async (t) => {
      const [victim = ""] = watch.containers().get(2) ?? [];
      const startOf = () => hosts.docker(2, "inspect", "-f", "{{.State.StartedAt}}", victim);
      const startedAt = startOf().stdout;
      t.equal(hosts.docker(2, ...args, victim).status, 0);
      const took = await watch.until("replaced", 15_000, () => {
        // A container that still exists is restarted.
        return startOf().stdout !== startedAt && watch.allContainers().length === 3;
      });
      t.ok(took < allowedMs(5_000));
      await watch.until("and served", 10_000, async () => {
        const list = await watch.tasks(1);
        return list.filter((task) => task.status === "running").length === 3;
      });
    });
  }

  await t.test("5. kill -9 of a daemon: its containers keep serving and are adopted", async (t) => {
    const before = watch.allContainers();
    await hosts.signalDaemon(2, "SIGKILL");
    t.strictSame(failures(await hosts.request(targets(numbers), 60)), []);
    hosts.startDaemon(2);
    const took = await watch.until("adopted", 20_000, async () => {
      const list = await watch.tasks(2);
      const ids = list.map((task) => task.containerId);
      return list.length === 3 && before.every((id) => ids.includes(id));
    });
    t.ok(took < allowedMs(5_000));
    t.strictSame(watch.allContainers().toSorted(), before.toSorted());
    await watch.until("all ready again", 20_000, () => watch.seesAllReady(1));
  });

  await t.test(
    "6. power loss of a node: traffic is rerouted and its replica is replaced exactly once",
    async (t) => {
      const victim = (await watch.leader(1)) === 3 ? 2 : 3;
      const others = numbers.filter((number) => number !== victim);
      const load = hosts.startLoad({ targets: targets(others), intervalMs: 20 });
      await sleep(500);
      const lostAtMs = 500;
      await hosts.kill(victim);
      const took = await watch.until(
        "three replicas on the other two",
        60_000,
        () => watch.allContainers(others).length === 3,
      );
      t.ok(took < allowedMs(30_000), "rescheduled within 30 s");
      await sleep(1_000);
      const samples = await load.stop();
      const failed = failures(samples);
      t.ok(failed.length <= 1, `at most one in-flight request fails: ${JSON.stringify(failed)}`);
      const late = failed.filter(({ atMs }) => atMs > lostAtMs + 3_000);
      t.strictSame(late, [], "no traffic to it after 3 s");
      const slow = samples.filter(({ atMs, tookMs }) => atMs > lostAtMs + 3_000 && tookMs > 900);
      t.strictSame(slow, [], "nothing waits for it after 3 s");

      await hosts.start(victim);
      hosts.startDaemon(victim);
      await watch.until("it is back", 30_000, () => watch.seesAllReady(1));
      await watch.until("exactly three", 30_000, () => watch.hasSettled(3));
      await sleep(2_000);
      t.equal(watch.allContainers().length, 3, "the count is stable");
    },
  );

  await t.test("7. leader killed: another takes over", async (t) => {
    const old = await watch.leader(1);
    const other = numbers.find((number) => number !== old) ?? 1;
    await hosts.signalDaemon(old, "SIGKILL");
    const tookMs = await watch.until("a write is accepted", 20_000, async () => {
      const { status, stderr } = await hosts.skein(
        other,
        "scale",
        "--detach",
        "--no-queue",
        "web=4",
      );
      if (status !== 0) t.comment(`exit ${status}: ${stderr.trim()}`);
      return status === 0;
    });
    t.ok(tookMs < allowedMs(5_000));
    hosts.startDaemon(old);
    await watch.until("four, all ready", 40_000, () => watch.hasSettled(4));
    t.match(await hosts.skein(other, "scale", "web=3"), { status: 0 });
    await watch.until("three", 30_000, () => watch.hasSettled(3));
  });

  await t.test("8. all daemons killed at once: no acknowledged change is lost", async (t) => {
    const before = watch.allContainers();
    await Promise.all(numbers.map((number) => hosts.signalDaemon(number, "SIGKILL")));
    for (const number of numbers) hosts.startDaemon(number);
    // Peers see a daemon before it serves its API.
    for (const number of numbers)
      await watch.until(`all ready for m${number}`, 30_000, () => watch.seesAllReady(number));
    const services = await hosts.skeinJson<ServiceView[]>(2, "ls");
    matchWhole(t, services, [{ name: "web", desired: 3 }]);
    await watch.until("three running", 20_000, async () => {
      const list = await watch.tasks(3);
      return list.filter((task) => task.status === "running").length === 3;
    });
    t.strictSame(watch.allContainers().toSorted(), before.toSorted());
  });

  for (const keepAlive of [false, true]) {
    const [fromVersion, toVersion] = keepAlive ? ["2", "1"] : ["1", "2"];
    await t.test(`9. rolling update under load (keep-alive: ${keepAlive})`, async (t) => {
      const load = hosts.startLoad({ targets: targets(numbers), intervalMs: 20, keepAlive });
      await load.started;
      const up = await hosts.skein(1, "up", "-f", compose(toVersion));
      t.equal(up.status, 0, up.stderr);
      await sleep(500);
      const samples = await load.stop();
      t.comment(`${samples.length} requests`);
      t.strictSame(failures(samples), [], "no failure");
      const versionOf = ({ body = "" }: Sample) => body.split(" ")[1];
      t.strictSame([...new Set(samples.map(versionOf))].sort(), [fromVersion, toVersion].sort());
      const after = await hosts.request(targets(numbers), 30);
      t.strictSame([...new Set(after.map(versionOf))], [toVersion]);
    });
  }

  await t.test(
    "10. invalid files are rejected with line and column, and change nothing",
    async (t) => {
      const file = join(directory, "wrong.yaml");
      const before = JSON.stringify(await hosts.skeinJson(1, "ls"));
      const cases: readonly [text: string, message: RegExp][] = [
        ["services:\n  a:\n    image: x\n    replcas: 3\n", /wrong\.yaml:4:5: .*replcas/],
        [
          "services:\n  a:\n    image: x\n    deploy: { replicas: three }\n",
          /wrong\.yaml:4:\d+: .*replicas/,
        ],
        ["services:\n  a:\n    environment: { A: b }\n", /wrong\.yaml:2:\d+: .*image/],
        [
          'services:\n  a:\n    image: x\n    ports: ["81:80"]\n  b:\n    image: x\n    ports: ["81:80"]\n',
          /wrong\.yaml:7:\d+: .*81/,
        ],
        ["services:\n  a: [\n", /wrong\.yaml:\d+:\d+: /],
      ];
      for (const [text, message] of cases) {
        writeFileSync(file, text);
        const up = await hosts.skein(3, "up", "-f", file);
        t.equal(up.status, 2, text);
        t.match(up.stderr, message);
      }
      t.equal(JSON.stringify(await hosts.skeinJson(1, "ls")), before);
    },
  );

  await t.test(
    "10. without a quorum, a change fails with that reason and tasks keep running",
    async (t) => {
      hosts.cut(3);
      await watch.until("m3 has no quorum", 15_000, async () => {
        const { stdout } = await hosts.skein(3, "status", "--json");
        return JSON.parse(stdout).quorum.hasQuorum === false;
      });
      const scale = await hosts.skein(3, "scale", "--detach", "--no-queue", "web=7");
      t.equal(scale.status, 5, scale.stderr);
      t.match(scale.stderr, /quorum/);
      hosts.heal(3);
      await watch.until("healed", 30_000, () => watch.seesAllReady(3));
      matchWhole(t, await hosts.skeinJson<ServiceView[]>(1, "ls"), [{ desired: 3 }]);
      await watch.until("exactly three again", 30_000, () => watch.hasSettled(3));
    },
  );

  await t.test(
    "SIGTERM transfers leadership, keeps the containers and exits within 5 s",
    async (t) => {
      const before = watch.allContainers();
      const old = await watch.leader(1);
      const from = performance.now();
      const code = await hosts.signalDaemon(old, "SIGTERM");
      const tookMs = performance.now() - from;
      t.comment(`exited after ${Math.round(tookMs)} ms`);
      t.ok(tookMs < allowedMs(5_000));
      t.equal(code, 0);
      t.strictSame(watch.allContainers().toSorted(), before.toSorted());
      hosts.startDaemon(old);
      await watch.until("all ready", 20_000, () => watch.seesAllReady(old));
    },
  );

  await t.test("down removes everything", async (t) => {
    const down = await hosts.skein(2, "down", "-f", composeFile);
    t.equal(down.status, 0, down.stderr);
    t.strictSame(watch.allContainers(), []);
  });
});
