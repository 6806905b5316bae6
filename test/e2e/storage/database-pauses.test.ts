import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import t from "tap";
import { isInstalled } from "../../../scripts/test-tools.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { shortTimeouts } from "../one-node.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? (!isInstalled("restic") && "needs restic");
const timeout = 900_000;
t.setTimeout(timeout);

/** The engine finds it unhealthy if one check fails in a pause. */
const strictImage = `FROM skein-test/web:1
HEALTHCHECK --interval=100ms --timeout=30s --retries=1 CMD ["sh", "-c", ":"]`;

t.test("the pause of a backup harms no container", { skip, timeout }, async (t) => {
  const hosts = await TestHosts.start(1);
  t.teardown(() => hosts[Symbol.asyncDispose]());
  const watch = new ClusterObserver(t, hosts, [1]);
  const skein = async (words: string) =>
    outputOf([words], await hosts.skein(1, ...words.split(" ")));
  const sh = async (script: string) =>
    outputOf([script], await hosts.execAsync(1, ["sh", "-ec", script]));
  await watch.startCluster({ flags: ["--runtime=docker"] });
  const directory = shortDirectory(t);
  const backup = { to: `${directory}/repository`, secret: "backup", cron: "@yearly" };
  const project = {
    name: "shop",
    services: { db: { ...shortTimeouts, image: "strict:1", volumes: ["data:/data"] } },
    volumes: { data: { "x-backup": backup } },
    secrets: { backup: { file: "./secret" } },
  };
  mkdirSync(backup.to);
  writeFileSync(`${directory}/secret`, "correct-horse");
  writeFileSync(`${directory}/compose.yaml`, JSON.stringify(project));
  await sh(`echo '${strictImage}' | docker build -q -t strict:1 -`);
  await skein(`up -f ${directory}/compose.yaml`);
  const id = (await sh("docker ps --no-trunc -qf name=shop.db")).trim();
  const inspect = (format: string) => sh(`docker inspect -f '${format}' ${id}`);
  const data = `/proc/${(await inspect("{{.State.Pid}}")).trim()}/root/data`;
  const startedAt = await inspect("{{.State.StartedAt}}");
  // A file with a recent change is read in the pause, which makes that long enough for a check.
  await sh(`cd ${data}; echo 15 >PG_VERSION; truncate -s 400M table`);
  const backUp = async () => {
    await sh(`touch ${data}/table`);
    return JSON.parse(await skein("volume backup shop_data --json")).backups[0].method;
  };

  for (let round = 0; round < 3; round += 1) t.equal(await backUp(), "paused");
  t.notMatch(await skein("events"), /unhealthy/i, "no check counts as failed");

  const cgroup = `$(find /sys/fs/cgroup -path '*${id}*' -name freezer.state; find /sys/fs/cgroup -path '*${id}*' -name cgroup.freeze)`;
  const isFrozen = `grep -qx -e 1 -e FROZEN $files`;
  const status = readFileSync(`/proc/${hosts.daemonPid(1)}/status`, "utf8");
  const pid = /^NSpid:.*\t(\d+)$/m.exec(status)?.[1];
  const kill = `files="${cgroup}"; until ${isFrozen}; do :; done; kill -9 ${pid}`;
  const isLost = /(?:Lost the connection to|Cannot reach) the daemon/;
  await Promise.all([sh(kill), t.rejects(backUp(), isLost, "the daemon is killed in the pause")]);
  await watch.until("the container runs again", 30_000, async () => {
    return (await hosts.execAsync(1, ["docker", "exec", id, "sh", "-c", ":"])).status === 0;
  });
  const listCopies = () => sh("ls /var/lib/skein/skein-staged-copies");
  t.not(await listCopies(), "");
  hosts.startDaemon(1, "--runtime=docker");
  await watch.until("the copy is deleted", 120_000, async () => (await listCopies()) === "");
  await watch.until("the node is ready", 120_000, () => watch.seesAllReady(1));
  t.equal(await inspect("{{.State.StartedAt}}"), startedAt, "it was never restarted");

  await sh(`docker pause ${id}`);
  t.equal(await backUp(), "paused");
  await t.resolves(sh(`files="${cgroup}"; ${isFrozen}`), "the operator's pause stays");
  await sh(`docker unpause ${id}`);
});
