import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import t from "tap";
import type { NodeHookView } from "../../../src/api/contract/cluster/capacity.ts";
import type { RouteResponse } from "../../../src/api/contract/routes.ts";
import { allowedMs } from "../../until.ts";
import { ClusterObserver } from "../cluster-observer.ts";
import { shortDirectory } from "../directory.ts";
import { TestHosts, testHostsUnavailable } from "../test-hosts.ts";

/** Runs the guide's hook against a provider whose servers are test hosts. */

const skip = testHostsUnavailable() ?? false;
const numbers = [1, 2, 3];
const guide = readFileSync(
  join(import.meta.dirname, "../../../docs/how-to/autoscaling.md"),
  "utf8",
);

/** The provider keeps each server as a file with its user data. */
function installHook(directory: string) {
  const [hook, servers] = [join(directory, "hook"), join(directory, "servers")];
  const [, script = ""] = /```sh\n(#!.*?)```/s.exec(guide) ?? [];
  writeFileSync(hook, script.replace("/etc/skein", directory), { mode: 0o755 });
  mkdirSync(servers);
  writeFileSync(
    join(directory, "cloud.env"),
    `SNAPSHOT=1
hcloud() {
  cd ${servers}
  case $2 in
  list) find . -name "\${4#request=}" ;;
  create) cat > ../new; mv ../new "$4" ;;
  delete) rm "$3" ;;
  esac
}
`,
  );
  return { hook, listServers: () => readdirSync(servers).map((name) => join(servers, name)) };
}

t.test(
  "a hook grows three nodes to four and shrinks them, and neither that nor a rebalance fails a request",
  { skip, timeout: 600_000 },
  async (t) => {
    await using hosts = await TestHosts.start(3);
    const watch = new ClusterObserver(t, hosts, numbers);
    const directory = shortDirectory(t);
    const { hook, listServers } = installHook(directory);
    const must = async (...args: readonly string[]) => {
      const { status, stdout, stderr } = await hosts.skein(2, ...args);
      if (status !== 0) throw new Error(`skein ${args.join(" ")}: ${stderr}`);
      return stdout;
    };
    const nodesOf = async (name: string) =>
      (await watch.tasks(2))
        .filter(({ service, status }) => service === name && status === "running")
        .map(({ node }) => node)
        .sort();

    await watch.startCluster();
    const cpuMillis = 0.6 * ((await watch.nodes(2))[0]?.cpu.capacityMillis ?? 0);
    writeFileSync(join(directory, "about.txt"), "about\n");
    writeFileSync(
      join(directory, "compose.yaml"),
      `name: shop
services:
  web:
    image: skein-test/web:1
    ports: ["8080:80"]
    volumes: ["./about.txt:/www/about.txt:ro"]
    deploy: { replicas: 4, update_config: { monitor: 1s } }
  worker:
    image: skein-test/web:1
    deploy: { replicas: 3, resources: { reservations: { cpus: "${(cpuMillis / 1_000).toFixed(1)}" } } }
`,
    );
    await must("up", "-f", join(directory, "compose.yaml"));
    await must("node", "hook", "set", "--add-after=1s", "--remove-after=2s", hook);
    const load = hosts.startLoad({
      targets: numbers.map((number) => ({ host: hosts.address(number), port: 8080 })),
      intervalMs: 40,
      timeoutMs: Math.ceil(allowedMs(5_000)),
    });
    t.teardown(() => load.stop());
    await load.started;

    await must("scale", "-n", "shop", "--detach", "worker=4");
    await watch.until("the hook creates a server", 30_000, () => listServers().length > 0);
    const userData = readFileSync(listServers()[0] ?? "", "utf8");
    const [, token = "", addresses = ""] = /SKEIN_TOKEN=(\S+).*--join (\S+)/s.exec(userData) ?? [];
    const leader = await watch.leader(2);
    await hosts.signalDaemon(leader, "SIGTERM");
    hosts.startDaemon(leader);
    await hosts.start(4);
    hosts.startDaemon(4, "--join", addresses, "--token", token);
    await watch.until("m4 runs the waiting task", 90_000, async () =>
      (await nodesOf("worker")).includes("m4"),
    );
    t.equal(listServers().length, 1, "the next leader has requested no other host");

    const rebalance = (...flags: readonly string[]) =>
      hosts.skeinJson<RouteResponse<"planRebalance">>(3, "rebalance", ...flags);
    const planned = await rebalance("--dry-run");
    t.strictSame(await rebalance(), planned);
    t.strictSame(await nodesOf("web"), ["m1", "m2", "m3", "m4"]);
    t.strictSame((await rebalance()).moves, [], "a second run moves nothing");

    writeFileSync(
      join(directory, "picky.yaml"),
      `name: picky
services:
  picky:
    image: skein-test/web:1
    environment: { NODE: "{{.Node.Hostname}}" }
    healthcheck: { test: "[ $$NODE != m4 ]", interval: 1s, timeout: 2s, retries: 1 }
    deploy: { replicas: 4 }
`,
    );
    await must("node", "cordon", "m4");
    await must("up", "-f", join(directory, "picky.yaml"));
    await must("node", "uncordon", "m4");
    t.match(await hosts.skein(2, "rebalance"), {
      status: 1,
      stderr: /picky.* stays on m.*unhealthy/,
    });
    await must("ns", "rm", "picky");

    hosts.docker(4, "volume", "create", "notes");
    const path = hosts
      .docker(4, "volume", "inspect", "--format={{.Mountpoint}}", "notes")
      .stdout.trim();
    hosts.exec(4, ["touch", join(path, "note")]);
    await must("scale", "-n", "shop", "worker=3");
    await watch.until("only the volume keeps m4", 30_000, async () => {
      const { nodes } = await hosts.skeinJson<NodeHookView>(1, "node", "hook", "show");
      return nodes[0]?.reason === "it holds the volume notes";
    });
    t.match(await must("node", "hook", "show"), /m4 +\w+ +kept/);
    hosts.docker(4, "volume", "rm", "notes");
    await watch.until("the hook deletes the server", 90_000, () => listServers().length === 0);
    await hosts.kill(4);
    t.strictSame((await watch.nodes(2)).map(({ name }) => name).sort(), ["m1", "m2", "m3"]);
    t.equal((await nodesOf("web")).length, 4);

    const [events, audit] = [await must("events"), await must("audit")];
    t.match(events, /NodeRequested.*to rebalance.*NodeIdle.*NodeRemoved/s);
    t.match(audit, /rebalance/);
    const texts = [events, audit, ...numbers.map((number) => hosts.daemonLog(number))];
    t.notOk(
      texts.some((text) => text.includes(token)),
      "the token is in no log",
    );
    const samples = await load.stop();
    t.ok(samples.length > 100);
    t.strictSame(
      samples.filter(({ status }) => status !== 200),
      [],
    );

    await must("node", "hook", "set", "--add-after=1s", "--", "sh", "-c", "cat >&2; exit 1");
    await must("scale", "-n", "shop", "--detach", "worker=4");
    await watch.until("a failing hook raises an alert", 30_000, async () =>
      (await hosts.skein(2, "status", "--json")).stdout.includes("node_hook_failed"),
    );
    t.match(await must("node", "hook", "show"), /error +sh ended with status 1: .*\[token\]/);
    await must("node", "hook", "rm");
    t.notMatch(await must("token", "ls"), /node-hook/);
  },
);
