import t from "tap";
import { request } from "../../../scripts/demo/cluster.ts";
import type { EventView, TaskView } from "../../../src/api/contract/index.ts";
import { docker } from "../../agent/runtime/docker-fixture.ts";
import { matchWhole } from "../../match-whole.ts";
import { isLong, notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, whyNoNode } from "../one-node.ts";

/** Resource limits and lifecycle hooks on the real engine, and how they are reported. */

const skip = await whyNoNode();
const address = "127.0.80.61";
const timeoutMs = 120_000;
const kills = isLong ? 50 : 3;

const idle = shell("exec sleep 600");
const busy = shell("while :; do :; done");
const small = { mem_limit: "16m", memswap_limit: "16m" };
/** Buffers an endless line until it runs out of memory. */
const hog = "tail /dev/zero";

const services = {
  huge: { ...idle, deploy: { resources: { reservations: { cpus: "1000" } } } },
  gpu: { ...idle, gpus: [{ driver: "3dfx" }] },
  greedy: { ...idle, cpus: "1000" },
  hog: { ...shell(`exec ${hog}`), ...small, restart: "no", scale: kills },
  parent: { ...idle, ...small },
  busy: { ...busy, cpus: "0.1" },
  starved: {
    ...busy,
    cpus: "0.05",
    "x-healthcheck": { tcp: ":1", interval: "1s", retries: 2, "keep-unhealthy": true },
  },
  web: {
    ...shell("hostname > /index.html; exec httpd -f -p 80 -h /"),
    ports: ["8161:80"],
    scale: 2,
  },
  hooked: {
    ...shell("yes € | head -n 12000 | tr -d '\\n'; echo; echo next; exec sleep 600"),
    logging: { driver: "local" },
    user: "7",
    init: true,
    stop_grace_period: "60s",
    post_start: [
      {
        ...shell('echo "$(id -u) $PWD $WORD" >> /note'),
        user: "0",
        working_dir: "/bin",
        environment: ["WORD=hi"],
      },
    ],
    pre_stop: [shell("cat /note; exit 3")],
  },
};

t.test("limits and hooks on the real engine", { skip, timeout: 600_000 }, async (t) => {
  await using one = await OneNode.start(shortDirectory(t), address);
  const { node } = one;
  const tasksOf = async (service: string) =>
    (await node.get<TaskView[]>(`/v1/tasks?namespace=kinds&service=${service}`)) ?? [];
  const until = async (service: string, predicate: (task: TaskView) => unknown) => {
    let task: TaskView | undefined;
    await one.until(`${service}: ${predicate}`, timeoutMs, async () => {
      task = (await tasksOf(service)).find(predicate);
      return task !== undefined;
    });
    return task as TaskView;
  };
  const containerOf = async (service: string) =>
    (await until(service, ({ status, health }) => status === "running" && health === "none"))
      .containerId ?? "";
  const waitForEvents = async (service: string, reason: string, atLeast: number) => {
    let messages: string[] = [];
    await one.until(`${atLeast} ${reason} of ${service}`, timeoutMs, async () => {
      const response = await node.get<{ events: EventView[] }>("/v1/events?limit=1000");
      messages = (response?.events ?? [])
        .filter((each) => each.reason === reason && each.object.includes(`/${service}.`))
        .map(({ message }) => message);
      return messages.length >= atLeast;
    });
    return messages;
  };
  const output = async (...args: readonly string[]) =>
    (await node.skein(...args, "-n", "kinds")).stdout;
  const inside = async (service: string, line: string) =>
    await docker("exec", await containerOf(service), "sh", "-c", line);
  const up = await one.up(services, "--no-wait");
  t.equal(up.status, 0, up.stderr);

  await t.test("a task is not placed where its reservations cannot be met", async (t) => {
    await containerOf("greedy");
    const list = await output("ps");
    t.match(list, /huge .*1000 CPUs needed/);
    t.match(list, /gpu .*its engine reports no device driver 3dfx/);
  });

  await t.test("limits are applied to the container, capped at the node's capacity", async (t) => {
    t.match(
      await inside(
        "parent",
        "cd /sys/fs/cgroup; cat memory.max || cat memory/memory.limit_in_bytes",
      ),
      String(16 * 2 ** 20),
    );
    const nanos = await docker(
      "inspect",
      "-f",
      "{{.HostConfig.NanoCpus}}",
      await containerOf("greedy"),
    );
    t.equal(Number(nanos), Number(await docker("info", "-f", "{{.NCPU}}")) * 1e9);
    matchWhole(t, await tasksOf("greedy"), [
      { placement: /sets a limit of \d+ CPUs? instead of 1000/ },
    ]);
  });

  await t.test(
    "each OOM kill records one event with the limit, and other kills record none",
    async (t) => {
      await inside("parent", `for i in $(seq ${kills}); do ${hog}; done; true`);
      t.match(
        (await waitForEvents("parent", "OOMKilled", kills))[0],
        /lost a process .*kill 1 .* 16 MiB/,
      );
      matchWhole(t, await tasksOf("parent"), [{ restarts: 0, status: "running" }]);
      await docker("kill", await containerOf("parent"));
      await waitForEvents("parent", "Restarted", 1);
      t.equal((await waitForEvents("parent", "OOMKilled", 0)).length, kills);

      await waitForEvents("hog", "Failed", kills);
      const ends = await waitForEvents("hog", "OOMKilled", kills);
      t.equal(ends.length, kills);
      t.strictSame(
        ends.filter((each) => !/exit code 137.* 16 MiB/.test(each)),
        [],
      );
      t.match(await output("why", "hog"), "OOMKilled");
    },
  );

  await t.test("a paused container is shown as such, and gets no requests", async (t) => {
    const paused = await containerOf("web");
    const other = await until(
      "web",
      (each) => each.containerId !== paused && each.status === "running" && each.health === "none",
    );
    await docker("pause", paused);
    await until("web", ({ isPaused }) => isPaused);
    t.match(await output("ps", "web"), /web\.\d +paused/);
    for (let i = 0; i < 4; i += 1)
      t.equal(await request({ host: address, port: 8161 }), other.containerId?.slice(0, 12));
    await docker("unpause", paused);
  });

  await t.test("a long log line keeps its multi-byte characters intact", async (t) => {
    await containerOf("hooked");
    t.match(await output("logs", "hooked"), / €{12000}\n.*next\n/);
  });

  await t.test(
    "a busy loop is throttled but not killed, and a failing check mentions the throttling",
    async (t) => {
      t.match(await until("busy", ({ throttledPercent = 0 }) => throttledPercent >= 10), {
        restarts: 0,
      });
      await until("starved", ({ message }) => message.includes("throttled"));
      t.match(await output("ps", "busy"), /CPU throttled \d+ %/);
      t.match(
        await output("why", "starved"),
        /throttled \d+ % of the time by its limit of 0.05 CPUs/,
      );
    },
  );

  await t.test(
    "the throttled share is within 10 % of the kernel's",
    { skip: notLong ?? false },
    async (t) => {
      const read = "cut -d' ' -f1 /proc/uptime; cat cpu.stat cpu/cpu.stat | grep ^throttled_";
      const text = await inside("busy", `cd /sys/fs/cgroup; ${read}; sleep 30; ${read}`);
      const [from = 0, before = 0, to = 0, after = 0] = text.match(/[\d.]+/g)?.map(Number) ?? [];
      const own = (100 * (after - before)) / (text.includes("usec") ? 1e6 : 1e9) / (to - from);
      const shown = (await tasksOf("busy"))[0]?.throttledPercent ?? 0;
      t.ok(Math.abs(shown - own) <= own / 10, `${shown} % shown, ${own.toFixed(1)} % counted`);
    },
  );

  await t.test(
    "a restarted daemon does not report earlier OOM kills again",
    { skip: notLong ?? false },
    async (t) => {
      await node.stop("SIGTERM");
      await node.start(undefined);
      await inside("parent", `${hog}; true`);
      t.equal((await waitForEvents("parent", "OOMKilled", kills + 1)).length, kills + 1);
      t.equal((await waitForEvents("hog", "OOMKilled", 0)).length, kills);
    },
  );

  await t.test(
    "hooks run once with their user, directory and environment; a failing one does not block the stop",
    async (t) => {
      await output("down");
      matchWhole(t, await waitForEvents("hooked", "HookFailed", 1), [
        /pre_stop hook 1 .*status 3.*: "0 \/bin hi"\.$/,
      ]);
      t.strictSame(await tasksOf("hooked"), []);
    },
  );
});
