import { spawn } from "node:child_process";
import { once } from "node:events";
import t from "tap";
import type { Container } from "../../../src/agent/runtime/index.ts";
import { assert, taskId } from "../../../src/lib/index.ts";
import { summarizeUsage, TaskMeter, usageBetween } from "../../../src/lib/stats/index.ts";
import { kernelCounters } from "../../../src/lib/stats/io/kernel-counters.ts";
import { readHostNetworkBytes } from "../../../src/lib/stats/processes.ts";
import { createFakeMeter, type Files } from "./kernel.ts";

const task = taskId("t1");
const declared = { tcp: [], udp: [] };

function container(id: string, pid: number, overrides: Partial<Container> = {}): Container {
  const state = { kind: "running", startedAtMs: 5 } as const;
  return { id, pid, taskId: task, labels: {}, state, endpoints: [], hostPorts: [], ...overrides };
}

function devices(bytes: Readonly<Record<string, number>>): string {
  const lines = Object.entries(bytes).map(
    ([name, count]) => `${name.padStart(6)}: ${count} 9 0 0 0 0 0 0 ${2 * count} 9 0 0 0 0 0 0\n`,
  );
  return `Inter-|   Receive   |  Transmit\n face |bytes    packets|bytes    packets\n${lines.join("")}`;
}

/**
 * The cgroup files of a container with this CPU time, half as much throttling, and 700 bytes of
 * memory.
 */
const versions: Readonly<Record<string, (id: string, pid: number, ms: number) => Files>> = {
  v1: (id, pid, ms) => ({
    [`/proc/${pid}/cgroup`]: `4:memory:/docker/${id}\n2:cpu,cpuacct:/docker/${id}\n0::/\n`,
    [`/sys/fs/cgroup/cpuacct/docker/${id}/cpuacct.usage`]: `${ms * 1e6}\n`,
    [`/sys/fs/cgroup/cpu/docker/${id}/cpu.stat`]: `nr_throttled 1\nthrottled_time ${ms * 5e5}\n`,
    [`/sys/fs/cgroup/memory/docker/${id}/memory.usage_in_bytes`]: "1000\n",
    [`/sys/fs/cgroup/memory/docker/${id}/memory.stat`]:
      "inactive_file 1\ntotal_inactive_file 300\n",
  }),
  v2: (id, pid, ms) => ({
    [`/proc/${pid}/cgroup`]: `0::/system.slice/docker-${id}.scope\n`,
    [`/sys/fs/cgroup/system.slice/docker-${id}.scope/cpu.stat`]: `usage_usec ${ms * 1e3}\nthrottled_usec ${ms * 500}\n`,
    [`/sys/fs/cgroup/system.slice/docker-${id}.scope/memory.current`]: "1000\n",
    [`/sys/fs/cgroup/system.slice/docker-${id}.scope/memory.stat`]:
      "inactive_file 300\nactive_file 5\n",
  }),
};

for (const [version, filesOf] of Object.entries(versions)) {
  t.test(`cgroup ${version}: a pod sums its containers, and counts its network once`, async (t) => {
    let seconds = 1;
    const meter = createFakeMeter(
      [container("aaa", 7, { network: { address: "10.1.0.2", declared } }), container("bbb", 8)],
      () => ({
        ...filesOf("aaa", 7, 200 * seconds),
        ...filesOf("bbb", 8, 100 * seconds),
        "/proc/7/net/dev": devices({ lo: 9e9, eth0: 50 * seconds }),
        "/proc/8/net/dev": devices({ lo: 9e9, eth0: 50 * seconds }),
      }),
    );
    const before = meter.read().get(task);
    seconds += 10;
    const now = meter.read().get(task);
    assert(now, "it runs");
    t.strictSame(summarizeUsage(usageBetween(before, now, 10_000)), {
      cpuMillis: 300,
      memoryBytes: 1_400,
      receivedBytesPerSecond: 50,
      sentBytesPerSecond: 100,
      throttledPercent: 15,
    });
  });

  t.test(
    `cgroup ${version}: totals continue when one container of a pod is replaced`,
    async (t) => {
      const containers = [container("aaa", 7), container("bbb", 8)];
      let files = { ...filesOf("aaa", 7, 100), ...filesOf("bbb", 8, 500) };
      const meter = createFakeMeter(containers, () => files);
      t.match(meter.read().get(task), { cpuMs: 600, receivedBytes: undefined });
      containers[1] = container("bbb", 9);
      files = { ...filesOf("aaa", 7, 110), ...filesOf("bbb", 9, 20) };
      t.equal(meter.read().get(task)?.cpuMs, 630);
      files = {};
      t.equal(meter.read().size, 0, "an unreadable task is omitted rather than 0");
    },
  );
}

t.test("a process is measured with its running and reaped children", async (t) => {
  const stat = (own: number, children: number) =>
    `7 (a) b) S 1 7 7 0 -1 4194304 90 0 0 0 ${own} ${own} ${children} ${children} 20 0 1 0\n`;
  const meter = createFakeMeter([container("abc", 7)], () => ({
    "/proc/7/cgroup": "0::/system.slice/skein.service\n",
    "/proc/7/stat": stat(10, 5),
    "/proc/7/status": "VmHWM:\t 9 kB\nVmRSS:\t     2 kB\n",
    "/proc/7/task/7/children": "",
    "/proc/7/task/70/children": "8 9 ",
    "/proc/8/stat": stat(1, 0),
    "/proc/8/status": "VmRSS:\t     1 kB\n",
  }));
  t.match(meter.read().get(task), { cpuMs: 320, memoryBytes: 3_072, throttledMs: undefined });
});

t.test("measures a child process through the real /proc", async (t) => {
  const work = `const held = Buffer.alloc(2 ** 26, 1);
    while (process.cpuUsage().user < 200_000);
    console.log(held.length); process.stdin.resume()`;
  const shell = spawn("sh", ["-c", '"$0" -e "$1"; true', process.execPath, work]);
  t.teardown(() => shell.stdin.end());
  await once(shell.stdout, "data");
  const meter = new TaskMeter(() => [container("no-group", shell.pid ?? 0)], kernelCounters);
  const { cpuMs = 0, memoryBytes = 0 } = meter.read().get(task) ?? {};
  t.ok(cpuMs >= 180 && cpuMs < 5_000, `${cpuMs} ms`);
  t.ok(memoryBytes > 2 ** 26 && memoryBytes < 2 ** 29, `${memoryBytes} bytes`);
});

t.test("host traffic counts only physical interfaces", async (t) => {
  const table = devices({ lo: 1, eth0: 10, "eth0.7": 2, enp3s0: 20, docker0: 4, veth1: 5, wg0: 6 });
  t.strictSame(
    readHostNetworkBytes(() => table),
    { receivedBytes: 30, sentBytes: 60 },
  );
});

t.test("an idle container's network counters are read every sixth time", async (t) => {
  const kernel = { ms: 1, bytes: 1 };
  const containers = [container("aaa", 7, { network: { address: "10.1.0.2", declared } })];
  const meter = createFakeMeter(containers, () => ({
    ...versions["v2"]?.("aaa", 7, kernel.ms),
    "/proc/7/net/dev": devices({ eth0: kernel.bytes }),
  }));
  const seen = (...counts: number[]) =>
    counts.map((bytes) => {
      kernel.bytes = bytes;
      return meter.read().get(task)?.receivedBytes;
    });
  t.strictSame(seen(1, 1, 2, 2, 2, 2, 2, 2), [1, 1, 1, 1, 1, 1, 1, 2]);
  t.strictSame(seen(3, 4, 4), [3, 4, 4], "every time while it sends");
  kernel.ms += 1;
  t.strictSame(seen(5), [5], "immediately after it uses CPU");
  containers.push(container("bbb", 8));
  t.strictSame(seen(5, 5, 6), [5, 5, 6], "always if the network is shared");
});
