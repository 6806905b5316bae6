import t from "tap";
import { randomBelow, seededRandom } from "../../../src/lib/index.ts";
import { findCgroup } from "../../../src/lib/stats/cgroup.ts";
import { ThrottlingMeter } from "../../../src/lib/stats/index.ts";

const id = "ccfe31ae9bbf";

function countersOf(memberships: string, files: Readonly<Record<string, string>>) {
  const group = findCgroup({ id, pid: 7 }, (path) =>
    path === "/proc/7/cgroup" ? memberships : files[path.replace("/sys/fs/cgroup/", "")],
  );
  return group && [group.oomKills(), group.throttledMs()];
}

// Both files were recorded with Docker 20.10 on a hybrid cgroup host.
t.test("reads the counters of cgroup v1", async (t) => {
  const files = {
    [`memory/docker/${id}/memory.oom_control`]: "oom_kill_disable 0\nunder_oom 0\noom_kill 20\n",
    [`cpu/docker/${id}/cpu.stat`]:
      "nr_periods 8\nnr_throttled 4\nthrottled_time 127392140\nnr_bursts 0\nburst_time 0\n",
  };
  for (const cpu of ["cpu", "cpu,cpuacct"]) {
    const lines = ["4:memory", "3:cpuset", `1:${cpu}`, "0:"].map(
      (each) => `${each}:/docker/${id}\n`,
    );
    t.strictSame(countersOf(lines.join(""), files), [20, 127.39214]);
  }
});

// These paths are synthetic. cgroup-v2.test.ts has recordings of the common ones.
t.test("finds a container's v2 cgroup from a process in a child cgroup", async (t) => {
  for (const [folder, below] of [
    [`system.slice/docker-${id}.scope`, "/init.scope"],
    [`user.slice/user-1000.slice/user@1000.service/user.slice/libpod-${id}.scope`, "/container"],
  ]) {
    const files = {
      [`${folder}/memory.events`]: "oom_kill 3\n",
      [`${folder}/cpu.stat`]: "throttled_usec 4500000\n",
    };
    t.strictSame(countersOf(`0::/${folder}${below}\n`, files), [3, 4_500]);
  }
});

t.test("a removed or unrelated cgroup yields no counters", async (t) => {
  t.strictSame(countersOf(`0::/docker/${id}\n`, {}), [undefined, undefined]);
  t.equal(countersOf("0::/system.slice/skein.service\n", {}), undefined);
});

t.test("the throttling percentage follows the load and ignores noise", async (t) => {
  const random = seededRandom(1);
  const throttling = new ThrottlingMeter();
  const counter = { atMs: 0, throttledMs: 0 };
  /** Counts how often the percentage changes in ten minutes. */
  const changesAt = (percent: number, noise: number) => {
    let changes = 0;
    for (let i = 0; i < 120; i += 1) {
      const before = throttling.percent;
      counter.atMs += 5_000;
      counter.throttledMs += 50 * (percent - noise + randomBelow(random, 2 * noise + 1));
      throttling.add({ ...counter });
      changes += Number(throttling.percent !== before);
    }
    return changes;
  };
  t.equal(changesAt(0, 0), 0);
  changesAt(50, 0);
  t.equal(throttling.percent, 50);
  t.equal(changesAt(50, 2), 0);
  t.ok(changesAt(50, 15) <= 20);
  changesAt(300, 0);
  t.ok(throttling.percent >= 95 && throttling.percent <= 100);
  changesAt(0, 0);
  t.equal(throttling.percent, 0);
});
