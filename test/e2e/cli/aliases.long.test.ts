import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { notLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { OneNode, shell, shortTimeouts, whyNoNode } from "../one-node.ts";

const skip = notLong ?? (await whyNoNode());
t.setTimeout(240_000);

t.test(
  "a project can be managed with compatibility aliases and their suggestions",
  { skip, timeout: 240_000 },
  async (t) => {
    const directory = shortDirectory(t);
    await using one = await OneNode.start(directory, "127.0.196.1");
    const service = {
      image: testImage,
      pull_policy: "never",
      ...shortTimeouts,
      ...shell("echo hello; sleep 999"),
    };
    const services = {
      web: { ...service, depends_on: ["db"] },
      db: { ...service, volumes: ["aliases:/data"] },
      sick: { ...service, healthcheck: { test: "false", start_period: "1h" } },
    };
    writeFileSync(
      join(directory, "compose.yaml"),
      JSON.stringify({ name: "kinds", services, volumes: { aliases: {} } }),
    );
    const env = {
      SKEIN_HOST: one.node.socketPath,
      HOME: directory,
      PATH: `${dirname(skein)}:${process.env["PATH"]}`,
    };
    const run = (line: string) => capture("sh", ["-c", `cd && ${line}`], { env });
    const mustRun = async (line: string) => {
      const { status, stdout, stderr } = await run(line);
      t.equal(status, 0, line, { stderr });
      return stdout;
    };
    const runSuggestion = async (line: string) =>
      mustRun((await run(line)).stderr.split("Closest equivalent: ")[1] ?? "false");

    await mustRun("skein compose up -d --wait --scale web=2 web");
    t.equal(await mustRun("skein ps -aq web db"), "kinds/web.1\nkinds/web.2\nkinds/db.1\n");
    t.match(await mustRun("skein logs -t --no-log-prefix deploy/db"), /^\d{4}-\S+Z hello\n$/);
    t.match(await mustRun("script -qec 'skein exec db busybox tty' /dev/null"), "/dev/pts/");
    t.match(await runSuggestion("skein compose top db"), /^kinds\/db\.1 +n1 /m);

    await mustRun("skein compose cp compose.yaml db:/data/");
    await mustRun("echo x | skein exec -T db -- sh -c 'grep x > /mark'");
    await mustRun("skein up --force-recreate db && skein exec db sh -c '! test -e /mark'");
    await mustRun("skein kubectl cp db:/data/compose.yaml 'a copy'");
    await mustRun("cmp compose.yaml 'a copy'");

    await mustRun("echo a | skein secret create key -");
    t.match(await run("echo b | skein secret create key -"), { status: 7 });
    t.match(await run("skein up --wait-timeout 1 sick"), { status: 4 });

    const deployAs = (name: string) => {
      const server = { ...service, ...shell("exec busybox httpd -f -p 80") };
      const services = { [name]: { ...server, ports: ["18196:80"], secrets: ["pin"] } };
      const file = { name: "renamed", services, secrets: { pin: { environment: "HOME" } } };
      return `echo '${JSON.stringify(file)}' | skein up -f -`;
    };
    await mustRun(deployAs("old"));
    t.match(await run(deployAs("new")), { status: 7, stderr: /no old\. .* add --remove-orphans/ });
    await mustRun(`${deployAs("new")} --remove-orphans`);
    t.equal(await mustRun("skein exec renamed/new busybox cat /run/secrets/pin"), directory);
    t.match(await run("skein inspect renamed/old"), { status: 6 });
    await mustRun("skein ns rm renamed");

    await mustRun("skein -p kinds down -v");
    t.equal(await mustRun("skein get pvc -o json"), "[]\n");
  },
);
