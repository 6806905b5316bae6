// The newest keys of the Compose Specification, and the engine's warnings, on the real engine.

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { selectedEngine } from "../../../scripts/engines/engines.ts";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { untilValue } from "../../until.ts";
import { shortDirectory } from "../directory.ts";
import { shell, shortTimeouts, whyNoNode } from "../one-node.ts";
import { useSharedNode } from "../shared-node.ts";

const options = { skip: await whyNoNode(), timeout: 300_000 };
const idle = { ...shortTimeouts, ...shell("exec sleep 999") };

t.test("a file of jobs alone runs each of them only by its triggers", options, async (t) => {
  await using one = await useSharedNode();
  const skein = (...args: readonly string[]) => one.node.skein("-n", "kinds", ...args);
  const job = (name: string, triggers: object) => ({
    image: testImage,
    ...shell(`echo ran ${name}`),
    triggers,
  });
  const everyMinute = { cron: "* * * * *", timezone: "Asia/Tokyo", concurrency: "queue" };
  const jobs = {
    import: job("import", { manual: true }),
    renew: job("renew", { manual: false, schedule: ["@yearly"] }),
    sweep: job("sweep", { schedule: ["@yearly", everyMinute] }),
  };
  const file = join(shortDirectory(t), "compose.yaml");
  writeFileSync(file, JSON.stringify({ name: "kinds", jobs }));
  const untilRun = (name: string) =>
    untilValue(
      `${name} has run`,
      async () => (await skein("logs", name)).stdout,
      (log) => log.includes(`ran ${name}`),
      { pollMs: 2_000 },
    );

  t.match(await skein("up", "-f", file), { status: 0 });
  t.match(await skein("once", "-f", file, "-T", "import"), { status: 0, stdout: "ran import\n" });
  const refusal = { stdout: /^$/, stderr: /kinds\/renew has `manual: false`/ };
  t.match(await skein("job", "run", "renew"), refusal);
  t.match(await skein("once", "-f", file, "-T", "renew"), refusal);

  await untilRun("sweep");
  const all = await one.node.json<ServiceView[]>("-n", "kinds", "job", "ls");
  const haveRun = all.filter(({ job }) => job?.runs.length).map(({ name }) => name);
  t.strictSame(haveRun, ["sweep"]);
  t.match(await skein("job", "run", "import"), { status: 0 });
  await untilRun("import");
});

t.test(
  "`umask` applies to the command, its hooks, its health check and exec",
  options,
  async (t) => {
    await using one = await useSharedNode();
    const web = {
      ...shortTimeouts,
      ...shell("umask >/data/command; exec sleep 999"),
      umask: "0027",
      volumes: ["data:/data"],
      pre_start: [shell("umask >/data/before")],
      post_start: [shell("umask >/data/after")],
      healthcheck: { test: "test -s /data/command && umask >/data/check", interval: "1s" },
    };
    t.match(await one.up({ web, plain: idle }), { status: 0 });
    const inside = async (service: string, script: string) =>
      (await one.node.skein("exec", `kinds/${service}`, "sh", "-c", script)).stdout;
    t.equal(
      await inside("web", "cd /data; cat before command after check; umask"),
      "0027\n".repeat(5),
    );
    t.notMatch(await inside("plain", "umask"), "0027");
  },
);

const onDocker = {
  ...options,
  skip: options.skip || (selectedEngine === "podman" && "needs Docker"),
};

t.test("up prints the engine's warning about a container", onDocker, async (t) => {
  await using one = await useSharedNode();
  // Docker discards this key on cgroup v2, and on v1 warns that the container has no memory limit.
  const { status, stderr } = await one.up({
    web: { ...idle, oom_kill_disable: true },
    plain: idle,
  });
  t.equal(status, 0);
  t.match(
    stderr,
    /warning: web on n1: The engine has started the container with a warning: .*OOM/i,
  );
  t.notMatch(stderr, /warning: plain/);
});
