import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import t from "tap";
import { skein } from "../../../scripts/demo/cluster.ts";
import { root } from "../../../scripts/run.ts";
import type { ServiceView } from "../../../src/api/contract/index.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { whyNoNode } from "../one-node.ts";
import { useSharedNode } from "../shared-node.ts";

/** `skein run` through the CLI, on a real engine. */

const skip = await whyNoNode();
const python = "/usr/bin/python3";

t.test("run on the real engine", { skip, timeout: 240_000 }, async (t) => {
  await using one = await useSharedNode();
  const { node } = one;
  const env = { ...process.env, SKEIN_HOST: node.socketPath, SKEIN_NAMESPACE: "kinds" };
  const names = async () => (await node.json<ServiceView[]>("ls")).map(({ name }) => name);
  const run = (...args: readonly string[]) => node.skein("run", "-n", "kinds", ...args);
  const client = (...args: readonly string[]) =>
    spawn(skein, ["run", ...args], { stdio: ["pipe", "pipe", "inherit"], env });
  async function waitForExit(child: ReturnType<typeof client>) {
    const stdout = Buffer.concat(await child.stdout.toArray()).toString();
    if (child.exitCode === null) await once(child, "close");
    return { status: child.exitCode, stdout };
  }

  await t.test("-d creates a named, running service that accepts exec", async (t) => {
    const started = await run("-d", "--name", "redis-dashboard", testImage, "sleep", "1000");
    t.same(started, { status: 0, stdout: "redis-dashboard\n", stderr: "" });
    t.match((await node.skein("ps", "redis-dashboard")).stdout, /redis-dashboard\.1 +running/);
    const inside = await node.skein("exec", "redis-dashboard", "echo", "inside");
    t.equal(inside.stdout, "inside\n");
    t.match(await run("-d", "--name", "redis-dashboard", testImage, "true"), {
      status: 7,
      stderr: /Service kinds\/redis-dashboard already exists/,
    });
    t.equal((await node.skein("rm", "redis-dashboard")).status, 0);
  });

  await t.test("-dit keeps a shell waiting, as with Docker", async (t) => {
    const started = await run("-dit", "--name", "waiting", testImage, "sh");
    t.same(started, { status: 0, stdout: "waiting\n", stderr: "" });
    const input = await node.skein("exec", "waiting", "busybox", "readlink", "/proc/1/fd/0");
    t.match(input.stdout, /^\/dev\/pts\//);
    t.equal((await node.skein("rm", "waiting")).status, 0);
  });

  await t.test("a foreground run returns all output and the exit code", async (t) => {
    const script = "echo $A; printf err >&2; printf 'no end'; exit 42";
    const ran = await run("--name", "once", "-e", "A=$B", testImage, "sh", "-c", script);
    t.same(ran, { status: 42, stdout: "$B\nno end", stderr: "err" });
    t.ok((await names()).includes("once"), "without --rm it is kept");
    t.match((await node.skein("logs", "once")).stdout, /no end/);
    const quick = await run("--rm", "--name", "gone", testImage, "true");
    t.equal(quick.status, 0, quick.stderr);
    t.notOk((await names()).includes("gone"));
    const child = client("--rm", "-i", testImage, "sh", "-c", "cat; exit 3");
    child.stdin.end("piped in\n");
    t.same(await waitForExit(child), { status: 3, stdout: "piped in\n" });
  });

  await t.test("a failed start leaves no service, and its exit code gives the cause", async (t) => {
    const cases = [
      { args: [testImage, "no-such-command"], status: 127, stderr: /no-such-command/ },
      { args: [testImage, "/etc"], status: 126, stderr: /permission denied/ },
      { args: ["127.0.0.1:9/nobody/nothing:1"], status: 125, stderr: /nobody\/nothing/ },
      {
        args: ["--constraint", "node.hostname==mars", testImage],
        status: 125,
        stderr: /cannot start now/,
      },
    ];
    for (const { args, ...expected } of cases) {
      t.match(await run("--name", "broken", ...args), expected, args.join(" "));
      t.notOk((await names()).includes("broken"));
    }
    t.match(await run("--restart", "always", testImage), { status: 2, stderr: /needs -d/ });
    t.match(await run("-v", "a:b:c:d", testImage), { status: 2 });
  });

  await t.test("Ctrl-C is forwarded to the process", async (t) => {
    const script = "trap 'echo asked; exit 5' INT; echo up; while :; do sleep 0.1; done";
    const child = client("--rm", testImage, "sh", "-c", script);
    await once(child.stdout, "readable");
    child.kill("SIGINT");
    t.match(await waitForExit(child), { status: 5, stdout: /asked/ });
  });

  await t.test("the third Ctrl-C exits the client and leaves the container running", async (t) => {
    const script = "trap 'echo no' INT; echo up; while :; do sleep 0.1; done";
    const child = client("--name", "kept", testImage, "sh", "-c", script);
    const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
    t.equal((await lines.next()).value, "up");
    for (let times = 1; times < 3; times += 1) {
      child.kill("SIGINT");
      t.equal((await lines.next()).value, "no");
    }
    child.kill("SIGINT");
    await once(child, "close");
    t.equal(child.exitCode, 130);
    t.match((await node.skein("ps", "kept")).stdout, /kept\.1 +running/);
    t.equal((await node.skein("rm", "kept")).status, 0);
  });

  await t.test("--rm removes the service even if the client was killed", async (t) => {
    const child = client("--rm", "--name", "left", testImage, "sh", "-c", "echo up; sleep 2");
    await once(child.stdout, "readable");
    child.kill("SIGKILL");
    t.ok((await names()).includes("left"));
    await one.until("it is gone", 40_000, async () => !(await names()).includes("left"));
  });

  const noPython = existsSync(python) ? false : `${python} is not installed`;
  await t.test("-it opens a shell in a new container", { skip: noPython }, async (t) => {
    const steps = [
      { after: "# $", keys: "stty size\n" },
      { after: "24 80\r\n(?:.|\n)*# $", keys: "exit 6\n" },
    ];
    const play = join(root, "test/e2e/in-terminal.py");
    const player = spawn(
      python,
      [play, JSON.stringify(steps), skein, "run", "--rm", "-it", testImage, "sh"],
      { stdio: ["ignore", "pipe", "inherit"], env },
    );
    const shown = Buffer.concat(await player.stdout.toArray()).toString();
    if (player.exitCode === null) await once(player, "close");
    t.equal(player.exitCode, 6, shown);
  });
});
