import { spawn, spawnSync } from "node:child_process";
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { ownerName, ownerVariable } from "../../../scripts/leftovers/owner.ts";
import { removeLeftovers } from "../../../scripts/leftovers/remove.ts";
import { until } from "../../until.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? false;

t.test("test hosts, each with its own engine", { skip, timeout: 120_000 }, async (t) => {
  await using hosts = await TestHosts.start(2);
  const web = (number: number) => ({ host: hosts.address(number), port: 80 });
  const canReach = async (number: number) => {
    const [sample] = await hosts.request([web(number)], 1, { timeoutMs: 500 });
    return sample?.status === 200;
  };

  await t.test("run a command and return its status and output", async (t) => {
    const result = hosts.exec(2, ["sh", "-c", "hostname; cat; echo $X >&2; exit 3"], {
      input: "in",
      env: { X: "err" },
    });
    t.strictSame(result, { status: 3, stdout: "m2\nin", stderr: "err\n" });
    t.match(await hosts.skein(1, "--version"), { status: 0, stdout: /\d+\.\d+/ });
  });

  await t.test("are reachable from each other and from an external client", async (t) => {
    for (const [number, version] of [
      [1, "1"],
      [2, "2"],
    ] as const) {
      const image = `skein-test/web:${version}`;
      const run = hosts.docker(number, "run", "-d", "--name=web", "--net=host", image);
      t.equal(run.status, 0, run.stderr);
    }
    await t.resolves(until("both serve", () => isServing(hosts, 1) && isServing(hosts, 2)));
    const samples = await hosts.request([web(1), web(2)], 6);
    const bodies = samples.map(({ body }) => body);
    t.strictSame(bodies, ["m1 1", "m2 2", "m1 1", "m2 2", "m1 1", "m2 2"]);
    const response = hosts.exec(1, ["busybox", "wget", "-qO-", `http://${hosts.address(2)}/`]);
    t.equal(response.stdout, "m2 2\n");
  });

  await t.test("report container health, and stop a container promptly on SIGTERM", async (t) => {
    hosts.docker(1, "run", "-d", "--name=bad", "skein-test/web:bad");
    const health = ["inspect", "-f", "{{.State.Health.Status}}", "bad"];
    await t.resolves(
      until("bad is unhealthy", () => hosts.docker(1, ...health).stdout.trim() === "unhealthy"),
      "bad is never healthy",
    );
    const from = performance.now();
    hosts.docker(1, "stop", "-t", "20", "bad");
    t.ok(performance.now() - from < 5_000);
    const state = hosts.docker(1, "inspect", "-f", "{{.State.ExitCode}}", "bad");
    t.equal(state.stdout.trim(), "0");
  });

  await t.test("time out a request to an unreachable address", async (t) => {
    const [sample] = await hosts.request([{ host: "10.98.0.99", port: 80 }], 1, {
      timeoutMs: 300,
    });
    t.equal(sample?.error, "timed out");
    t.ok((sample?.tookMs ?? 0) < 2_000);
  });

  await t.test(
    "drop all traffic during a partition while the link stays up, then recover",
    async (t) => {
      const load = hosts.startLoad({ targets: [web(2)], intervalMs: 50, timeoutMs: 500 });
      await load.started;
      hosts.cut(2);
      t.notOk(await canReach(2));
      t.equal(hosts.exec(2, ["cat", "/sys/class/net/eth0/operstate"]).stdout, "up\n");
      t.ok(isServing(hosts, 2), "it keeps running");
      hosts.heal(2);
      t.ok(await canReach(2));
      await sleep(200);
      const samples = await load.stop();
      t.equal(samples[0]?.status, 200);
      t.equal(samples.at(-1)?.status, 200);
      t.ok(
        samples.some(({ error }) => error !== undefined),
        "the load saw the gap",
      );
    },
  );

  await t.test("lose their processes on power loss, but keep their disk", async (t) => {
    hosts.exec(2, ["sh", "-c", "echo kept > /var/lib/skein/file; echo lost > /run/file"]);
    const logFile = join(t.testdir(), "log");
    const program = hosts.spawn(2, ["sleep", "1000"], { logFile });
    const ended = new Promise((resolve) => program.once("exit", resolve));
    await hosts.kill(2);
    await ended;
    t.notOk(await canReach(2));
    t.throws(() => hosts.exec(2, ["true"]), /host 2 is off/);

    await hosts.start(2);
    const files = hosts.exec(2, ["cat", "/var/lib/skein/file", "/run/file"]);
    t.match(files, { status: 1, stdout: "kept\n" });
    const left = hosts.docker(2, "ps", "-a", "--format", "{{.Image}} {{.State}}").stdout;
    t.match(left, /skein-test\/web:2 exited/, "its containers exist, but have exited");
    t.equal(hosts.docker(2, "start", "web").status, 0);
    await t.resolves(until("host 2 serves", () => isServing(hosts, 2)));
    t.ok(await canReach(2));
  });
});

t.test(
  "a test run leaves nothing behind, however it ends",
  { skip, timeout: 60_000 },
  async (t) => {
    const module = JSON.stringify(new URL("../test-hosts.ts", import.meta.url));
    const start = `const { TestHosts } = await import(${module}); await TestHosts.start(1); console.log("started"); setInterval(() => {}, 1000);`;
    const prefix = `${ownerName}killed`;
    const run = spawn(process.execPath, ["--input-type=module", "-e", start], {
      env: { ...process.env, [ownerVariable]: prefix },
      stdio: ["ignore", "pipe", 2],
    });
    const ended = new Promise((resolve) => run.once("exit", resolve));
    await new Promise((resolve) => run.stdout?.once("data", resolve));
    const processes = () =>
      spawnSync("ip", ["netns", "pids", `${prefix}-1`], { encoding: "utf8" }).stdout.trim();
    t.not(processes(), "", "the host is running");
    run.kill("SIGKILL");
    await ended;
    await t.resolves(
      until("no process is left", () => processes() === "", { timeoutMs: 10_000 }),
      "it exits with the process that created it",
    );

    const traces = () => [
      ...readdirSync("/run/netns"),
      ...["memory", "systemd", "."].flatMap((name) => {
        const folder = join("/sys/fs/cgroup", name);
        return existsSync(folder) ? readdirSync(folder) : [];
      }),
    ];
    const tracesOf = (owner: string) => traces().filter((name) => name.startsWith(owner));
    t.not(tracesOf(prefix).length, 0);
    await removeLeftovers(prefix);
    t.strictSame(tracesOf(prefix), [], "the rest is found by its owner's name");

    const hosts = await TestHosts.start(0);
    t.not(tracesOf(ownerName).length, 0);
    await hosts[Symbol.asyncDispose]();
    t.strictSame(tracesOf(ownerName), [], "a successful run cleans up after itself");
  },
);

function isServing(hosts: TestHosts, number: number): boolean {
  return hosts.exec(number, ["busybox", "wget", "-qO-", "http://127.0.0.1/"]).status === 0;
}
