import { join } from "node:path";
import t, { type Test } from "tap";
import manifest from "../../../package.json" with { type: "json" };
import { debianHostPackagesMissing } from "../../../scripts/test-tools.ts";
import type { AlertView, StatusView } from "../../../src/api/contract/index.ts";
import { notLong } from "../../tier.ts";
import { type DebianHost, DebianHosts } from "../debian-host.ts";
import { shortDirectory } from "../directory.ts";
import { build, pack } from "../upgrade/packages.ts";

/** Faults whose remedies need a full host, with systemd and its own container engine. */

const skip = notLong ?? debianHostPackagesMissing() ?? false;

/** Puts the data of the engine and the daemon on one small disk. */
const install = `
  systemctl stop docker.socket docker
  mkdir /small /var/lib/skein && mount -t tmpfs -o size=500m tmpfs /small
  for own in docker skein; do mkdir -m 700 /small/$own && mount --bind /small/$own /var/lib/$own; done
  systemctl start docker
  npx -y ./skein.tgz install`;

/** Leaves a large unused image whose layers no build cache holds, and fills the disk to 93% with other files. */
const fill = `
  cd hello && head -c 50M /dev/urandom >large
  printf 'FROM scratch\\nCOPY . /\\nCMD ["sh", "/serve"]\\n' >Dockerfile
  echo 'services: { web: { build: . } }' >compose.yaml
  skein up && rm large && skein up --build && skein down
  until [ -z "$(docker ps -aq)" ]; do sleep 0.5; done
  docker builder prune -af
  fallocate -l $((465 - $(df -m --output=used /small | tail -1)))M /small/other`;

let tarball: Promise<string> | undefined;

function buildTarball(): Promise<string> {
  tarball ??= build(join(shortDirectory(t), "skein")).then((built) =>
    pack(built, manifest.version),
  );
  return tarball;
}

const hasAlert = (reason: string) => `skein status --json >status && grep -q '"${reason}"' status`;

async function waitForAlert(host: DebianHost, reason: string): Promise<AlertView | undefined> {
  await host.eventually(hasAlert(reason));
  const { attention = [] } = JSON.parse(await host.must("cat status")) as StatusView;
  return attention.find((each) => each.reason === reason);
}

async function applyRemedy(t: Test, host: DebianHost, alert: AlertView | undefined): Promise<void> {
  const { command = "false" } = alert?.actions[0] ?? {};
  t.comment(`${command}: ${await host.must(`script -qec '${command}' /dev/null <<<y`)}`);
  await host.eventually(`skein status --json >status && ! grep -q '"${alert?.reason}"' status`);
  t.pass("the suggested command clears the alert");
}

t.test("alerts on an installed host", { skip, timeout: 1_500_000 }, async (t) => {
  await using hosts = new DebianHosts();
  const host = await hosts.add("a");
  await host.copy(await buildTarball(), "/root/skein.tgz");
  await host.must(install);

  await t.test("a disk filled by images raises disk_full", async (t) => {
    await host.must(fill);
    const alert = await waitForAlert(host, "disk_full");
    t.match(alert?.cause, /^The disk of a is 9\d% full/);
    await applyRemedy(t, host, alert);
  });

  await t.test("stopping Docker raises engine_silent", async (t) => {
    await host.must("systemctl stop docker.socket docker");
    const alert = await waitForAlert(host, "engine_silent");
    t.match(alert?.cause, /^The container engine on a is not responding/);
    await applyRemedy(t, host, alert);
  });
});

/**
 * Unusual input that Docker Compose accepts, and that Skein once rejected, truncated or failed to
 * resolve.
 */
const oddProject = `
services:
  prepare:
    image: hello:1
    command: [sh, -c, "busybox yes é | busybox head -n 30000 | busybox tr -d '\\\\n'; echo"]
    logging: {driver: local}
    deploy: {mode: replicated, restart_policy: {condition: none}}
  store:
    image: !!str hello:1
    hostname: team_store
    ports: [":8081:80"]
    volumes: ["files:/files"]
    healthcheck: {test: [CMD-SHELL, "true", --quick], interval: 1s}
    deploy: {restart_policy: {condition: always}}
  app:
    image: hello:1
    environment: {STORE_URL: "http://store/"}
    depends_on: {prepare: {condition: service_completed_successfully}}
volumes:
  files: {external: {name: team-files}}`;

const hasNoAlerts = `skein status --json >status && grep -q '"attention": \\[\\]' status`;

t.test(
  "faults that heal automatically or are reported immediately",
  { skip, timeout: 1_500_000 },
  async (t) => {
    await using hosts = new DebianHosts();
    const [a, b] = [await hosts.add("a"), await hosts.add("b")];
    const file = `skein-${manifest.version}.tgz`;
    for (const host of [a, b]) await host.copy(await buildTarball(), `/root/${file}`);
    await a.must(`npx -y ./${file} install && docker volume create team-files`);
    const output = await a.must("script -qec 'skein token create' /dev/null");
    await b.must(/sudo npx [^\r\n]+/.exec(output)?.[0] ?? "false");

    await t.test("up explains the errors in a file pasted from a web page", async (t) => {
      const copied = `\`\`\`yaml${oddProject.replace("image: ", "image:\u00a0")}\n\`\`\``;
      await a.must(`mkdir odd; cat >odd/compose.yaml <<'END'\n${copied}\nEND`);
      t.match(await a.shell("cd odd; skein up"), {
        status: 2,
        stderr: /Markdown .* remove the opening and closing fence/s,
      });
      await a.must("sed -i '1d;$d' odd/compose.yaml");
      t.match(await a.shell("cd odd; skein up"), { status: 2, stderr: /:3:\d+: .*no-break space/ });
      await a.must("sed -i 's/\\xc2\\xa0/ /' odd/compose.yaml");
      t.match(await a.shell("cd odd; skein up"), { status: 0 });
    });

    await t.test(
      "unusual keys, long lines and service names in variables raise no alert",
      async (t) => {
        t.equal(await b.must("skein exec odd/app sh -c 'busybox wget -qO- $STORE_URL'"), "hello");
        t.equal(await b.must("skein logs --no-log-prefix odd/prepare"), "é".repeat(30_000));
        t.match(await b.shell(hasNoAlerts), { status: 0 });
      },
    );

    await t.test("tasks that exit with 0 on a Docker restart are restarted", async (t) => {
      const ending = (afterSeconds: number) => ({
        image: "hello:1",
        command: [
          "sh",
          "-c",
          `trap 'busybox sleep ${afterSeconds}; exit 0' TERM; busybox sleep 999 & wait`,
        ],
        deploy: {
          restart_policy: { condition: "on-failure" },
          placement: { constraints: ["node.hostname == a"] },
        },
      });
      const project = JSON.stringify({
        name: "cut",
        services: { soon: ending(0), late: ending(3) },
      });
      await a.must(`skein up -f - <<'END'\n${project}\nEND\nsystemctl restart docker`);
      for (const name of ["soon", "late"])
        await a.eventually(`skein exec cut/${name} busybox true`);
      await a.eventually(hasNoAlerts);
      t.pass("neither task counts as completed");
    });

    await t.test("a node recovers from an address change", async (t) => {
      const before = await b.must("ip -o -4 address show eth0 | awk '{ print $4 }'");
      const after = before.replace(/\d+(?=\/)/, "200");
      await b.must(`ip address del ${before} dev eth0 && ip address add ${after} dev eth0`);
      await a.eventually(`skein node ls | grep -E '^b .*ready' | grep -F ${after.split("/")[0]}`);
      await a.eventually(hasNoAlerts);
      t.match(await a.shell("skein doctor"), { status: 0 });
    });

    await t.test("a daemon recovers when its disk is mounted late", async (t) => {
      await b.must(`mount --bind -o ro /var/lib/skein /var/lib/skein
      systemctl kill --kill-whom=main -s KILL skein`);
      const alert = await waitForAlert(a, "node_lost");
      t.match(alert?.cause, /^The daemon on b has exited/);
      // By default, systemd gives up after five starts.
      await b.eventually("[ $(systemctl show --value -p NRestarts skein) -gt 6 ]");
      await b.must("umount -l /var/lib/skein");
      await a.eventually(hasNoAlerts);
      t.pass("the alert clears once the disk is available");
    });
  },
);
