import t from "tap";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { measureNodeLoad } from "../../../src/features/autoscale/io/measure-load.ts";
import { UsageMeter } from "../../../src/features/autoscale/usage-meter.ts";
import { Cell } from "../../../src/lib/index.ts";
import type { AutoscaleSpec } from "../../../src/model/spec/index.ts";
import { ProxyError } from "../../../src/proxy/errors.ts";
import { task, updateTasks } from "../../builders.ts";
import { createFakeMeter } from "../../lib/stats/kernel.ts";
import { taskStatus } from "../../model/state/reports.ts";
import { clusterWith, up, web } from "./services.ts";

const options = { signal: new AbortController().signal };
const container: Container = {
  id: "abc",
  pid: 7,
  taskId: task().id,
  labels: {},
  state: { kind: "running", startedAtMs: 0 },
  endpoints: [],
  hostPorts: [],
};

/** A node with one replica; each measurement is a second after the last. */
function nodeWith(
  filesAt: (seconds: number) => Readonly<Record<string, string>>,
  target: Partial<AutoscaleSpec> = { cpuPercent: 50 },
) {
  let seconds = 0;
  const meter = createFakeMeter([container], () => filesAt(seconds));
  return {
    state: new Cell(clusterWith(up(target), updateTasks({ create: [task()] }))),
    statuses: new Cell([taskStatus()]),
    proxy: { takeDemand: async () => ({ [web]: { concurrency: 3, isUsed: true } }) },
    readCallers: async () => [],
    usage: new UsageMeter(meter, { monotonic: () => ++seconds * 1_000 }),
  };
}

t.test("measureNodeLoad reads CPU usage from cgroup v1 and v2", async (t) => {
  for (const node of [
    nodeWith((seconds) => ({
      "/proc/7/cgroup": "2:cpu,cpuacct:/abc",
      "/sys/fs/cgroup/cpuacct/abc/cpuacct.usage": `${seconds * 25e7}\n`,
    })),
    nodeWith((seconds) => ({
      "/proc/7/cgroup": "0::/abc",
      "/sys/fs/cgroup/abc/cpu.stat": `usage_usec ${seconds * 25e4}\nuser_usec 1\n`,
    })),
  ]) {
    t.equal((await measureNodeLoad(node, options))[web]?.cpuMillis, 0, "the first sample is 0");
    t.strictSame(await measureNodeLoad(node, options), {
      [web]: { concurrency: 3, isUsed: true, cpuMillis: 250 },
    });
  }
});

t.test("measureNodeLoad reads the working set of a service that scales by memory", async (t) => {
  const cpuOnly = { "/proc/7/cgroup": "0::/abc", "/sys/fs/cgroup/abc/cpu.stat": "usage_usec 1\n" };
  const files = {
    ...cpuOnly,
    "/sys/fs/cgroup/abc/memory.current": "900\n",
    "/sys/fs/cgroup/abc/memory.stat": "inactive_file 200\n",
  };
  const target = { memoryBytes: 500 };
  const report = await measureNodeLoad(
    nodeWith(() => files, target),
    options,
  );
  t.strictSame(report[web]?.memory, { bytes: 700, replicas: 1 });
  const unknown = await measureNodeLoad(
    nodeWith(() => cpuOnly, target),
    options,
  );
  t.match(unknown[web]?.missing, "no memory controller");
});

t.test("measureNodeLoad reports load that it cannot measure as missing", async (t) => {
  const node = nodeWith(() => ({}));
  t.match((await measureNodeLoad(node, options))[web]?.missing, "cgroups");
  node.proxy.takeDemand = () => Promise.reject(new ProxyError("proxy_unreachable", "No reply."));
  t.match((await measureNodeLoad(node, options))[web]?.missing, "is not responding");
});
