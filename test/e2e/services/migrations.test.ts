import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, shortTimeouts, whyNoNode } from "../one-node.ts";

/** `pre_start` and `x-pre_deploy` through the CLI, on a real engine. */

const skip = await whyNoNode();
const timeout = 400_000;
t.setTimeout(timeout);

t.test("the hooks of a service", { skip, timeout }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await OneNode.start(directory, "127.0.191.1");
  const folder = join(directory, "project");
  mkdirSync(folder);
  writeFileSync(join(folder, "pin"), "1234");
  const env = {
    SKEIN_HOST: one.node.socketPath,
    HOME: folder,
    PATH: `${dirname(skein)}:${process.env["PATH"]}`,
  };
  const run = async (line: string, expectedStatus = 0) => {
    const { status, stdout, stderr } = await capture(
      "sh",
      ["-c", `cd && exec </dev/null && ${line}`],
      { env },
    );
    t.equal(status, expectedStatus, line, { stderr });
    return { stdout, stderr };
  };
  const writeProject = (version: string, hooks: object) => {
    const web = {
      image: testImage,
      pull_policy: "never",
      ...shortTimeouts,
      ...shell("sleep 999"),
      environment: { VERSION: version },
      volumes: ["data:/data"],
      secrets: ["pin"],
      ...hooks,
    };
    const top = { name: "hooks", volumes: { data: {} }, secrets: { pin: { file: "pin" } } };
    writeFileSync(join(folder, "compose.yaml"), JSON.stringify({ ...top, services: { web } }));
  };
  const migrate = shell("echo $VERSION-$(cat /run/secrets/pin) >>/data/runs");
  const readRuns = async () =>
    (await run("skein exec -T web cat /data/runs")).stdout.trim().split("\n");
  const readVersion = async () =>
    (await run("skein exec -T web sh -c 'echo $VERSION'")).stdout.trim();
  const listServices = async () => (await run("skein ls -q")).stdout;

  writeProject("1", { pre_start: [migrate] });
  await run("skein up web && skein up");
  t.strictSame(await readRuns(), ["1-1234"], "a step runs once, with the service's settings");
  await run("skein up --force-recreate");
  t.strictSame(await readRuns(), ["1-1234", "1-1234"], "and again for new containers");
  await run("skein export hooks >exported.yaml");
  t.match((await run("cat exported.yaml")).stdout, "pre_start:");

  const check = shell("test -e /data/ready || { echo no such table; exit 17; }");
  writeProject("2", { pre_start: [migrate, check] });
  const failed = await run("skein up", 1);
  t.match(failed.stderr, /Run 1 of web-pre-start-2 failed: .*exit code 17.*no such table/);
  t.equal(await readVersion(), "1", "the old version keeps running");
  await run("skein once web touch /data/ready");
  t.match((await run("skein up")).stderr, "web-pre-start-2: run 2 succeeded");
  t.equal(await readVersion(), "2");
  t.strictSame((await readRuns()).slice(2), ["2-1234", "2-1234"], "the release repeats all steps");

  writeProject("3", {
    "x-pre_deploy": { ...shell("echo waiting for a lock; sleep 999"), timeout: "2s" },
  });
  const timedOut = await run("skein up", 1);
  t.match(timedOut.stderr, /exceeded its timeout of 2s.*\n {2}\| waiting for a lock\n/);
  t.match(await listServices(), "pre-start", "the steps of the old version stay with it");
  await run("skein stop web && skein start web");
  t.equal(await readVersion(), "2");

  writeProject("2", {});
  await run("skein up");
  t.notMatch(await listServices(), "-pre-", "steps that the file has dropped are removed");
  writeProject("3", { "x-pre_deploy": shell("exit 1") });
  await run("skein up", 1);
  await run("skein rm -y web");
  t.equal(await listServices(), "", "a hook is removed with its service");
  writeProject("4", { pre_start: [migrate] });
  await run("skein up && skein down -v -y");
  t.equal(await listServices(), "");
});
