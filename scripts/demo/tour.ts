import { readlinkSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { DoctorView, NodeView, TaskView } from "../../src/api/contract/index.ts";
import { capture, DemoNode, request } from "./cluster.ts";
import { demoLabel, hasEngine, makeDirectories, makeImages } from "./image.ts";
import { demoRange } from "./network.ts";

/**
 * `tour.ts DIRECTORY`: demonstrates the main features on three loopback daemons, printing each
 * step's result and duration. `scripts/demo.ts` starts it and cleans up afterwards.
 */
const [, , directory = ""] = process.argv;
process.once("disconnect", () => process.exit(1));
const publishedPort = 18_080;
const frontPort = 18_081;
const serviceHost = "hello.localhost";

const startedAt = performance.now();
let stepNumber = 0;

async function step<T>(title: string, run: () => Promise<T>): Promise<T> {
  stepNumber += 1;
  console.log(`\n${stepNumber}. ${title}`);
  const from = performance.now();
  const result = await run();
  console.log(`   done in ${((performance.now() - from) / 1_000).toFixed(1)} s`);
  return result;
}

function print(text: string): void {
  for (const line of text.trimEnd().split("\n")) console.log(`   ${line}`);
}

const runtime = hasEngine() ? "docker" : "process";
console.log("Skein demo: a cluster of three daemons on this host.");
console.log(
  runtime === "docker"
    ? "Docker is available: replicas are containers."
    : "Docker is not available: replicas are plain processes (no isolation).",
);

const flags = ["--names=nftables", `--address-range=${demoRange}`];
const nodes = [1, 2, 3].map(
  (number) =>
    new DemoNode({ name: `n${number}`, address: `127.0.83.${number}`, directory, runtime, flags }),
) as [DemoNode, DemoNode, DemoNode];
const [first, second, third] = nodes;
const composeFile = join(directory, "compose.yaml");

function writeCompose(image: string, replicas: number, frontImage: string): void {
  writeFileSync(
    composeFile,
    `name: demo
services:
  web:
    image: ${image}
    labels: { ${demoLabel}: "${basename(directory)}" }
    ports: ["${publishedPort}:8080"]
    x-ingress: ["${serviceHost}:8080"]
    x-healthcheck: { http: ":8080/", interval: 1s }
    deploy:
      replicas: ${replicas}
      update_config: { parallelism: 1, order: start-first, monitor: 2s }
  front:
    image: ${frontImage}
    labels: { ${demoLabel}: "${basename(directory)}" }
    ports: ["${frontPort}:8080"]
    deploy:
      placement: { constraints: [node.hostname == n2] }
      update_config: { monitor: 2s }
`,
  );
}

async function runningTasks(name = "web"): Promise<readonly TaskView[]> {
  const tasks = (await second.get<TaskView[]>("/v1/tasks")) ?? [];
  return tasks.filter(
    ({ service, desired, status, health }) =>
      service === name &&
      desired === "running" &&
      status === "running" &&
      (health === "healthy" || health === "none"),
  );
}

async function until(
  what: string,
  test: () => Promise<boolean>,
  timeoutMs = 60_000,
): Promise<void> {
  const deadline = Date.now() + timeoutMs;
  while (!(await test())) {
    if (Date.now() > deadline)
      throw new Error(`timed out after ${timeoutMs / 1_000} s waiting for: ${what}`);
    await sleep(100);
  }
}

function formatSpread(tasks: readonly TaskView[]): string {
  return nodes
    .map(({ name }) => `${name}: ${tasks.filter((task) => task.node === name).length}`)
    .join(", ");
}

/** Sends requests continuously. `stop` returns their counts and the versions that responded. */
function startLoad(): {
  stop(): Promise<{ total: number; failed: number; versions: Set<string> }>;
} {
  let isOn = true;
  let total = 0;
  let failed = 0;
  const versions = new Set<string>();
  const done = (async () => {
    while (isOn) {
      total += 1;
      try {
        const body = await request({ host: first.address, port: publishedPort });
        versions.add(body.split(" ")[1] ?? "?");
      } catch (error) {
        failed += 1;
        print(`request failed: ${error}`);
      }
      await sleep(20);
    }
  })();
  return {
    stop: async () => {
      isOn = false;
      await done;
      return { total, failed, versions };
    },
  };
}

async function connectByName(): Promise<void> {
  const [front] = await runningTasks("front");
  if (front?.hasNames !== true)
    return print(`Skipped, because service discovery is off: ${await explainDiscoveryOff()}`);
  const elsewhere = (await runningTasks()).filter(({ node }) => node !== front.node);
  const call = (name: string) =>
    request({ host: second.address, port: frontPort, path: `/${name}` });
  print(`http://web:8080 (any replica): ${await call("web")}`);
  for (const { slot, node } of elsewhere) {
    print(`http://web-${slot}:8080 (on ${node}): ${await call(`web-${slot}`)}`);
  }
}

async function explainDiscoveryOff(): Promise<string> {
  const doctor = JSON.parse((await second.skein("doctor", "--json")).stdout) as DoctorView;
  const names = doctor.nodes.find(({ name }) => name === second.name)?.names;
  if (names?.way !== "off") return "a process gets no mount namespace. Run the demo with Docker.";
  return names.remedy ? `${names.reason}. To enable it: ${names.remedy}` : `${names.reason}.`;
}

async function killOneReplica(): Promise<void> {
  const before = await runningTasks();
  const victim = before[0];
  if (victim?.containerId == null) throw new Error("no replica to kill");
  if (runtime === "docker") await capture("docker", ["rm", "-f", victim.containerId]);
  else await killOneProcess(`${directory}/hello-1/app.cjs`);
  const instanceKey = ({ containerId, restarts }: TaskView): string => `${containerId} ${restarts}`;
  const old = new Set(before.map(instanceKey));
  await until("the killed replica runs again", async () => {
    const now = await runningTasks();
    return now.length === 5 && now.some((task) => !old.has(instanceKey(task)));
  });
}

/** Kills the first Node.js process that runs this script, not its supervising shell. */
async function killOneProcess(script: string): Promise<void> {
  const { stdout } = await capture("pgrep", ["-f", script]);
  const pids = stdout.split("\n").filter((pid) => pid !== "");
  const pid = pids.find((each) => readlinkSync(`/proc/${each}/exe`).endsWith("node"));
  if (pid === undefined) throw new Error("no replica to kill");
  process.kill(Number(pid), "SIGKILL");
}

async function main(): Promise<void> {
  const [imageOne, imageTwo] = await step("Prepare the demo's service in two versions", async () =>
    runtime === "docker" ? makeImages(directory) : makeDirectories(directory),
  );

  await step("Start a daemon to create a cluster, then join two more by address", async () => {
    await first.start(undefined);
    const token = (await first.skein("token", "create")).stdout.trim();
    const seed = `${first.address}:7946`;
    await Promise.all([second.start({ seed, token }), third.start({ seed, token })]);
    await until("three nodes ready, three voters", async () => {
      const list = await third.json<NodeView[]>("node", "ls");
      return (
        list.filter((node) => node.status === "ready").length === 3 &&
        list.filter(({ role }) => role === "leader" || role === "voter").length === 3
      );
    });
    print((await third.skein("node", "ls")).stdout);
  });

  writeCompose(imageOne, 3, imageTwo);
  await step(
    "Deploy a Compose file through n2: three replicas of web, and one of front",
    async () => {
      const { status, stdout, stderr } = await second.skein("up", "-f", composeFile);
      print(stderr + stdout);
      if (status !== 0) throw new Error(`skein up exited with ${status}`);
      print(`spread: ${formatSpread(await runningTasks())}`);
    },
  );

  await step("Send requests to every node, by published port and by host name", async () => {
    for (const node of nodes) {
      print(
        `${node.name} port ${publishedPort}: ${await request({ host: node.address, port: publishedPort })}`,
      );
      const byName = { host: node.address, port: 8080, hostHeader: serviceHost };
      print(`${node.name} ${serviceHost}: ${await request(byName)}`);
    }
    const counts = new Map<string, number>();
    for (let i = 0; i < 30; i += 1) {
      const body = await request({ host: third.address, port: publishedPort });
      counts.set(body, (counts.get(body) ?? 0) + 1);
    }
    print(`30 requests through n3: ${[...counts.values()].join(" + ")}`);
  });

  await step("Service discovery: front, on n2, connects to web by name", connectByName);

  await step("Scale from 3 to 5: three replicas are kept, two are added", async () => {
    const before = (await runningTasks()).map((task) => task.containerId);
    const { stderr } = await third.skein("scale", "web=5");
    print(stderr);
    // n2 may hear of the last replica after n3.
    await until("n2 sees five replicas", async () => (await runningTasks()).length === 5);
    const after = (await runningTasks()).map((task) => task.containerId);
    const kept = before.filter((id) => after.includes(id)).length;
    print(`${kept} of ${before.length} kept, ${after.length - kept} new`);
    if (kept !== 3 || after.length !== 5) throw new Error("expected 3 kept and 2 new");
  });

  await step("Self-healing: a killed replica is restarted", killOneReplica);

  await step("Rolling update to version 2, under continuous load", async () => {
    writeCompose(imageTwo, 5, imageTwo);
    const load = startLoad();
    const { status, stderr } = await second.skein("up", "-f", composeFile);
    await sleep(300);
    const { total, failed, versions } = await load.stop();
    print(stderr);
    print(
      `${total} requests during the update, ${failed} failed; versions seen: ${[...versions].sort().join(", ")}`,
    );
    if (status !== 0 || failed > 0) throw new Error("the update failed or dropped requests");
  });

  await step("Kill a node (kill -9 of n1's daemon): its replicas are rescheduled", async () => {
    await first.stop("SIGKILL");
    await until("n1 marked failed and five replicas on the others", async () => {
      const tasks = await runningTasks();
      return tasks.length === 5 && tasks.every((task) => task.node !== "n1");
    });
    print((await second.skein("node", "ls")).stdout);
    print(`spread: ${formatSpread(await runningTasks())}`);
    print(`n3 responds: ${await request({ host: third.address, port: publishedPort })}`);
  });

  await step("Restart n1: it rejoins, and there are still exactly five replicas", async () => {
    await first.start(undefined);
    await until("n1 ready, exactly five replicas", async () => {
      const list = await second.json<NodeView[]>("node", "ls");
      const tasks = await second.json<TaskView[]>("ps", "web");
      return list.every((node) => node.status === "ready") && tasks.length === 5;
    });
    print((await second.skein("ps", "web")).stdout);
  });
}

try {
  await main();
  console.log(`\nThe demo took ${((performance.now() - startedAt) / 1_000).toFixed(0)} s.`);
  process.exit(0);
} catch (error) {
  console.error(`\nThe demo failed: ${error instanceof Error ? error.message : error}`);
  process.exit(1);
}
