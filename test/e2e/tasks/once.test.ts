import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { longPackagesMissing } from "../../../scripts/test-tools.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { HostTestbed } from "../../printed/host-testbed.ts";
import { Operator } from "../../printed/testbed.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, shortTimeouts, whyNoNode } from "../one-node.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** `skein once`, `compose run` and addressing sidecars by name, on a real engine. */

const skip = await whyNoNode();
const timeout = 300_000;
t.setTimeout(timeout);

t.test("one-off runs of a Compose service", { skip, timeout }, async (t) => {
  const directory = shortDirectory(t);
  await using one = await OneNode.start(directory, "127.0.242.1");
  const folder = join(directory, "project");
  mkdirSync(folder);
  const service = { image: testImage, pull_policy: "never", ...shortTimeouts };
  const services = {
    web: {
      ...service,
      ...shell("echo of web; echo row > /data/row; exec busybox httpd -f -p 80"),
      environment: { A: "file", B: "file" },
      ports: ["18242:80"],
      volumes: ["once:/data"],
      secrets: ["pin"],
      depends_on: ["db"],
    },
    side: { ...service, ...shell("echo of side; sleep 999"), environment: { A: "side" } },
    db: { ...service, ...shell("sleep 999"), container_name: "kinds-store" },
    tool: { ...service, ...shell("echo of tool"), profiles: ["tools"] },
  };
  Object.assign(services.side, { network_mode: "service:web" });
  const file = {
    name: "kinds",
    services,
    volumes: { once: {} },
    secrets: { pin: { file: "pin" } },
  };
  writeFileSync(join(folder, "compose.yaml"), JSON.stringify(file));
  writeFileSync(join(folder, "pin"), "1234");
  const env = {
    SKEIN_HOST: one.node.socketPath,
    HOME: folder,
    PATH: `${dirname(skein)}:${process.env["PATH"]}`,
  };
  const runShell = (line: string) =>
    capture("sh", ["-c", `cd && exec </dev/null && ${line}`], { env });
  const stdoutOf = async (line: string) => {
    const { status, stdout, stderr } = await runShell(line);
    t.equal(status, 0, line, { stderr });
    return stdout;
  };

  await t.test(
    "a profile service runs without a deployment and leaves nothing behind",
    { timeout },
    async (t) => {
      t.equal(await stdoutOf("skein compose run tool"), "of tool\n");
      t.equal(await stdoutOf("skein ls -q"), "");
    },
  );

  await t.test(
    "a run starts the service's dependencies, but not the service",
    { timeout },
    async (t) => {
      const script = 'cat /run/secrets/pin; echo " $A $B"; cat; exit 42';
      const line = `echo in | skein compose run --rm -e B=typed web sh -c '${script}'`;
      t.match(await runShell(line), { status: 42, stdout: "1234 file typed\nin\n" });
      t.equal(await stdoutOf("skein ls -q"), "kinds/db\n");
    },
  );

  await t.test(
    "a run uses the deployed service's volume and does not change the service",
    { timeout },
    async (t) => {
      await stdoutOf("skein up && echo 5678 > pin");
      const before = await stdoutOf("skein ps --json web");
      const flags = "-T --no-deps -w /data -u 7 --entrypoint 'sh -c'";
      const line = `skein compose run ${flags} web 'cat row /run/secrets/pin; busybox id -u'`;
      t.match(await runShell(line), {
        stdout: "row\n12347\n",
        stderr: /using the deployed .* differs from the local one/,
      });
      t.equal(await stdoutOf("skein ps --json web"), before);
      t.match(
        await stdoutOf("script -qec 'skein compose run side busybox tty' /dev/null"),
        "/pts/",
      );
    },
  );

  await t.test("a sidecar can be addressed by its own name", { timeout }, async (t) => {
    t.equal(await stdoutOf("skein compose exec side sh -c 'echo $A'"), "side\n");
    t.equal(await stdoutOf("skein logs side"), "web.1/side (n1) | of side\n");
    t.match(await stdoutOf("skein compose logs"), /web.1 \(n1\) \| of web\n.*\/side .* of side\n/s);
    t.equal(await stdoutOf("skein exec kinds-store echo by name"), "by name\n");
    t.match(await runShell("skein stop side"), { status: 2, stderr: /: skein stop kinds\/web\n$/ });
  });

  await t.test(
    "a detached run keeps its logs, and is removed with the project",
    { timeout },
    async (t) => {
      const name = (await stdoutOf("skein compose run -d -v ./pin:/more:ro tool cat /more")).trim();
      await one.until("its output", 60_000, async () =>
        (await runShell(`skein logs ${name}`)).stdout.includes("5678"),
      );
      await stdoutOf("skein compose down -v");
      t.equal(await stdoutOf("skein ls -q"), "");
    },
  );

  await t.test(
    "a run waits for a long migration and a rollout, and warns if a dependency differs from the file",
    { timeout },
    async (t) => {
      const migrated = { migrate: { condition: "service_completed_successfully" } };
      const chain = {
        // Longer than the timeout for an unschedulable task.
        migrate: {
          ...service,
          ...shell('echo migrating; sleep 13; test -z "$BAD"'),
          environment: ["BAD"],
          restart: "no",
        },
        api: {
          ...service,
          ...shell("sleep 999"),
          environment: ["V"],
          depends_on: migrated,
          // Keeps its rollout in progress until the next command has started.
          post_start: [{ command: ["/bin/sh", "-c", "sleep 5"] }],
        },
        check: { ...service, ...shell("echo checked"), depends_on: ["api"] },
      };
      writeFileSync(join(folder, "ci.yaml"), JSON.stringify({ name: "ci", services: chain }));
      const check = (version: number) => runShell(`V=${version} skein once -f ci.yaml check`);
      t.match(await check(1), { status: 0, stdout: "checked\n" });
      t.notMatch((await check(1)).stderr, /warning/);
      const { stderr } = await check(2);
      t.match(stderr, /ci\/api is used as deployed, which differs from this folder/);
      t.notMatch(stderr, /ci\/migrate is used/);
      await stdoutOf("skein rollout status ci/api");
      await stdoutOf("V=2 skein up --no-wait -f ci.yaml api");
      t.match(await check(2), { status: 0, stderr: /of the old version.*api: 1\/1 running\n/s });
      await stdoutOf("V=2 BAD=1 skein up --no-wait -f ci.yaml migrate");
      t.match(await check(2), { status: 125, stdout: /^$/, stderr: /Run 2 of migrate failed/ });
      await stdoutOf("V=2 skein up -f ci.yaml migrate");
      t.match(
        (await runShell("skein logs ci/migrate 2>&1")).stdout,
        /the newest run \(3\) of migrate succeeded.*migrating\n-- ci\/migrate.1, run 2 --\n.*run 3 --\n.*migrating\n$/s,
      );
      await stdoutOf("skein down -f ci.yaml");
    },
  );

  await t.test(
    "a run is refused after a dependency's rollout has failed",
    { timeout },
    async (t) => {
      const update_config = { monitor: "2s", failure_action: "${ACTION:-rollback}" };
      const api = { ...service, ...shell('test -z "$BAD" && sleep 999'), environment: ["BAD"] };
      const check = { ...service, ...shell("echo checked"), depends_on: ["api"] };
      const both = { api: { ...api, deploy: { update_config } }, check };
      writeFileSync(join(folder, "ci.yaml"), JSON.stringify({ name: "back", services: both }));
      await stdoutOf("skein up -f ci.yaml api");
      t.match(await runShell("BAD=1 skein up -f ci.yaml api"), {
        status: 1,
        stderr: /rolled back/,
      });
      const refused = { status: 125, stdout: /^$/ };
      const run = (variables: string) => runShell(`${variables} skein once -f ci.yaml check`);
      t.match(await run("BAD=1"), {
        ...refused,
        stderr: /back\/api failed and was rolled back/,
      });
      t.equal(await stdoutOf("BAD=1 skein once --no-deps -f ci.yaml check"), "checked\n");
      t.match(
        await run(""),
        { status: 0, stdout: "checked\n" },
        "the file matches the running revision",
      );
      await runShell("BAD=1 ACTION=pause skein up -f ci.yaml api");
      t.match(await run("BAD=1 ACTION=pause"), { ...refused, stderr: /failed and is paused/ });
      await stdoutOf("skein down -f ci.yaml");
    },
  );

  await t.test("a failed run names its failing dependency", { timeout }, async (t) => {
    const both = {
      api: { ...service, ...shell("sleep 2; echo boom; exit 3") },
      check: { ...service, ...shell("sleep 6; exit 9"), depends_on: ["api"] },
    };
    writeFileSync(join(folder, "ci.yaml"), JSON.stringify({ name: "ill", services: both }));
    const stderr = /it depends on ill\/api, which is failing: .*boom/;
    t.match(await runShell("skein once -f ci.yaml check"), { status: 9, stderr });
    await stdoutOf("skein down -f ci.yaml");
  });
});

t.test(
  "in a multi-node cluster, a run gets its service's built image, data and network access",
  { skip: notLong ?? testHostsUnavailable() ?? longPackagesMissing() ?? false, timeout },
  async (t) => {
    await using hosts = await TestHosts.start(3);
    const stage = new HostTestbed(hosts, shortDirectory(t));
    const folder = join(stage.directory, "shop");
    mkdirSync(join(folder, "site"), { recursive: true });
    const operator = new Operator(stage, folder);
    await operator.must("skein daemon");
    await operator.join("n2", "n3");
    const services = {
      web: { ...shortTimeouts, build: ".", volumes: ["data:/data"], depends_on: ["db"] },
      cms: { ...shortTimeouts, image: "example/web:1", volumes: ["./site:/site"] },
      db: { ...shortTimeouts, image: "example/web:1", "x-network": { allow: ["web"] } },
    };
    writeFileSync(
      join(folder, "compose.yaml"),
      JSON.stringify({ services, volumes: { data: {} } }),
    );
    writeFileSync(join(folder, "Dockerfile"), "FROM example/web:1\nENV BUILT=yes\n");
    writeFileSync(join(folder, "site/index.html"), "delivered\n");
    await operator.must("skein up --sync site");
    await operator.must("skein exec web sh -c 'echo row > /data/row'");
    const script = "echo $BUILT $(cat /data/row); wget -q -O /dev/null db && echo reached";
    t.match(await operator.must(`skein compose run -T web sh -c '${script}'`), /yes row\s+reached/);
    await operator.must("skein compose run -T cms sh -c 'echo written > /site/new'");
    t.match(await operator.must("skein exec cms cat /site/new"), "written");
    t.not((await operator.try("skein compose run -T cms wget -q -T 5 -O - db")).status, 0);

    const tests = {
      services: { check: { ...shortTimeouts, image: "example/web:1", depends_on: ["web"] } },
    };
    writeFileSync(join(folder, "compose.override.yaml"), JSON.stringify(tests));
    const check = () => operator.must("skein once -T --build check true 2>&1");
    t.notMatch(await check(), /warning/);
    writeFileSync(join(folder, "Dockerfile"), "FROM example/web:1\nENV BUILT=again\n");
    t.match(await check(), /shop\/web is used as deployed/);
  },
);
