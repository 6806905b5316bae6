import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import t from "tap";
import { capture, skein } from "../../../scripts/demo/cluster.ts";
import { testImage } from "../../agent/runtime/docker-fixture.ts";
import { notLong } from "../../tier.ts";
import { brief, OneNode, shell, whyNoNode } from "../one-node.ts";

const skip = notLong ?? (await whyNoNode());
t.setTimeout(240_000);

t.test(
  "a project can be managed with compatibility aliases and their suggestions",
  { skip, timeout: 240_000 },
  async (t) => {
    const directory = mkdtempSync(join(tmpdir(), "skein-aliases-"));
    t.teardown(() => rmSync(directory, { recursive: true }));
    await using one = await OneNode.start(directory, "127.0.196.1");
    const service = {
      image: testImage,
      pull_policy: "never",
      ...brief,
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
    const typed = (line: string) => capture("sh", ["-c", `cd && ${line}`], { env });
    const printed = async (line: string) => {
      const { status, stdout, stderr } = await typed(line);
      t.equal(status, 0, line, { stderr });
      return stdout;
    };
    const byHint = async (line: string) =>
      printed((await typed(line)).stderr.split("Closest equivalent: ")[1] ?? "false");

    await printed("skein compose up -d --wait --scale web=2 web");
    t.equal(await printed("skein ps -aq web db"), "kinds/web.1\nkinds/web.2\nkinds/db.1\n");
    t.match(await printed("skein logs -t --no-log-prefix deploy/db"), /^\d{4}-\S+Z hello\n$/);
    t.match(await printed("script -qec 'skein exec db busybox tty' /dev/null"), "/dev/pts/");
    t.match(await byHint("skein compose top db"), /^kinds\/db\.1 +n1 /m);

    await printed("skein compose cp compose.yaml db:/data/");
    await printed("echo x | skein exec -T db -- sh -c 'grep x > /mark'");
    await printed("skein up --force-recreate db && skein exec db sh -c '! test -e /mark'");
    await printed("skein kubectl cp db:/data/compose.yaml 'a copy'");
    await printed("cmp compose.yaml 'a copy'");

    await printed("echo a | skein secret create key -");
    t.match(await typed("echo b | skein secret create key -"), { status: 7 });
    t.match(await typed("skein up --wait-timeout 1 sick"), { status: 4 });

    const callIt = (name: string) => {
      const server = { ...service, ...shell("exec busybox httpd -f -p 80") };
      const services = { [name]: { ...server, ports: ["18196:80"], secrets: ["pin"] } };
      const file = { name: "renamed", services, secrets: { pin: { environment: "HOME" } } };
      return `echo '${JSON.stringify(file)}' | skein up -f -`;
    };
    await printed(callIt("old"));
    t.match(await typed(callIt("new")), { status: 7, stderr: /no old\. .* add --remove-orphans/ });
    await printed(`${callIt("new")} --remove-orphans`);
    t.equal(await printed("skein exec renamed/new busybox cat /run/secrets/pin"), directory);
    t.match(await typed("skein inspect renamed/old"), { status: 6 });
    await printed("skein ns rm renamed");

    await printed("skein -p kinds down -v");
    t.equal(await printed("skein get pvc -o json"), "[]\n");
  },
);
