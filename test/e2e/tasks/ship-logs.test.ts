import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import { readCodeBlocks } from "../../docs/code-blocks.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { buildImage } from "../images/build.ts";
import { outputOf } from "../kubernetes/cluster.ts";
import { shell, shortTimeouts } from "../one-node.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

const skip = testHostsUnavailable() ?? false;
const rsyslogImage = "skein-test/rsyslog:1";
const image = "skein-test/web:1";
const node = 1;
const server = 2;
/** From Debian's /etc/rsyslog.conf, which includes the recipe's files. */
const debianSettings = "$WorkDirectory /var/spool/rsyslog";

const [serverConfig = "", crontab = "", nodeConfig = "", engineConfig = ""] = readCodeBlocks(
  "how-to/logs-and-events.md",
  "Ship logs",
);

t.test("the recipe for shipping logs", { skip, timeout: 480_000 }, async (t) => {
  const directory = shortDirectory(t);
  const archive = join(directory, "rsyslog.tar");
  buildImage(rsyslogImage, directory);
  execFileSync("docker", ["save", "--output", archive, rsyslogImage]);
  const dockerSettings = { [node]: JSON.parse(engineConfig) };
  await using hosts = await TestHosts.start(2, { dockerSettings });
  const watch = new ClusterObserver(t, hosts, [node]);
  const skein = async (...args: string[]) => outputOf(args, await hosts.skein(node, ...args));
  const sh = async (host: number, script: string) =>
    outputOf([script], await hosts.execAsync(host, ["sh", "-ec", script]));
  const write = (name: string, text: string) => {
    writeFileSync(join(directory, name), text);
    return join(directory, name);
  };

  const received = join(directory, "received");
  mkdirSync(received);
  const readReceived = () =>
    readdirSync(received)
      .map((name) => readFileSync(join(received, name), "utf8"))
      .join("");
  const startRsyslog = async (host: number, config: string) => {
    const file = write(`rsyslog-${host}.conf`, `${debianSettings}\n${config}\n`);
    const mounts = `-v ${file}:/etc/rsyslog.conf -v ${received}:/var/log/skein`;
    const flags = "--detach --name rsyslog --network host --log-driver json-file";
    await sh(host, `docker load --input ${archive}; docker run ${flags} ${mounts} ${rsyslogImage}`);
    await watch.until("rsyslog listens", 30_000, async () =>
      (await sh(host, "ss -tuln")).includes(":5140"),
    );
  };

  await startRsyslog(node, nodeConfig.replace("logs.example.com", hosts.address(server)));
  await watch.startCluster({ flags: ["--runtime=docker"] });
  const web = { ...shortTimeouts, image, ...shell("echo from a service; sleep 3600") };
  const project = { name: "shop", services: { web } };
  const pod = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: { name: "api" },
    spec: { containers: [{ name: "main", image, ...shell("echo from a pod; sleep 3600") }] },
  };
  await skein("up", "-f", write("compose.yaml", JSON.stringify(project)));
  await skein("up", "-f", write("pod.yaml", JSON.stringify(pod)));
  t.match(await skein("logs", "shop/web"), "from a service", "skein logs still works");

  await startRsyslog(server, serverConfig);
  await watch.until("the queued lines arrive", 120_000, () => /from a pod/.test(readReceived()));
  t.match(readReceived(), /^\d{4}-\S+ m1 \S*shop\S+web\S* from a service$/m);
  t.match(readReceived(), /^\d{4}-\S+ m1 \S*api\S* from a pod$/m);

  const containers = () => new Set(readReceived().match(/\S+(?= from a service)/g));
  await skein("restart", "shop/web");
  await watch.until("a new container logs", 30_000, () => containers().size === 2);

  const current = readdirSync(received);
  const longAgo = new Date(Date.now() - 32 * 86_400_000);
  utimesSync(write("received/old.log", ""), longAgo, longAgo);
  await sh(server, crontab.replace("@daily root ", "").replace("/var/log/skein", received));
  t.strictSame(readdirSync(received), current, "only the old file expires");
});
