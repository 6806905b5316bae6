import t from "tap";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { CpuMeter } from "../../../src/features/autoscale/cpu-meter.ts";
import { measureNodeLoad } from "../../../src/features/autoscale/io/measure-load.ts";
import { Cell } from "../../../src/lib/index.ts";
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
function nodeWith(filesAt: (seconds: number) => Readonly<Record<string, string>>) {
  let seconds = 0;
  const meter = createFakeMeter([container], () => filesAt(seconds));
  return {
    state: new Cell(clusterWith(up({ cpuPercent: 50 }), updateTasks({ create: [task()] }))),
    statuses: new Cell([taskStatus()]),
    proxy: { takeDemand: async () => ({ [web]: { concurrency: 3, isUsed: true } }) },
    readCallers: async () => [],
    cpu: new CpuMeter(meter, { monotonic: () => ++seconds * 1_000 }),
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

t.test("measureNodeLoad reports load that it cannot measure as missing", async (t) => {
  const node = nodeWith(() => ({}));
  t.match((await measureNodeLoad(node, options))[web]?.missing, "cgroups");
  node.proxy.takeDemand = () => Promise.reject(new ProxyError("proxy_unreachable", "No reply."));
  t.match((await measureNodeLoad(node, options))[web]?.missing, "is not responding");
});
