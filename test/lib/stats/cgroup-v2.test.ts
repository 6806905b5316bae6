import { readFileSync } from "node:fs";
import t from "tap";
import { LimitMonitor } from "../../../src/agent/limits/limit-monitor.ts";
import { parseContainerInspection } from "../../../src/agent/runtime/io/docker/containers/docker-container.ts";
import { parseDockerEvent } from "../../../src/agent/runtime/io/docker/docker-events.ts";
import { assert } from "../../../src/lib/index.ts";
import { findCgroup } from "../../../src/lib/stats/cgroup.ts";
import { health } from "../../agent/containers.ts";
import { VirtualClock } from "../../agent/virtual-clock.ts";
import { template } from "../../builders.ts";
import { matchWhole } from "../../match-whole.ts";

/**
 * Replays recordings of Debian 13's kernel and Docker in QEMU. cgroup-v2/record.sh made them,
 * guest.sh has the workloads, and the first line of each has the versions and mounts.
 */

type Files = Readonly<Record<string, string>>;
type Line = { readonly name: string; readonly atMs: number } & (
  | { readonly event: unknown }
  | { readonly inspection: unknown; readonly files: Files }
);

async function replay(lines: readonly Line[]) {
  const clock = new VirtualClock();
  const incidents: string[] = [];
  const seen = { files: {} as Files, percent: 0, isOomKilled: false };
  using limits = new LimitMonitor({
    counters: {
      oomKills: () => 0,
      findCgroup: (target) => findCgroup(target, (path) => seen.files[path]),
    },
    templateOf: () => template({ limits: { memoryBytes: 16 * 2 ** 20, cpuMillis: 250 } }),
    ...{ runCounters: new Map(), clock, onChange: () => undefined },
    onIncident: ({ message }) => incidents.push(message),
  });
  for (const [index, line] of lines.entries()) {
    // Files were recorded only with inspections, so an event uses those of the next one.
    seen.files = lines.slice(index).find((each) => "files" in each)?.files ?? {};
    if ("event" in line) {
      const { oomEvent } = parseDockerEvent(JSON.stringify(line.event));
      if (oomEvent !== undefined) limits.handleOomEvent(oomEvent);
    } else {
      const { container, enginePid: pid } = parseContainerInspection(line.inspection) ?? {};
      assert(container, "the container has a task label");
      const state = limits.watch([{ ...container, ...(pid && { pid }) }])[0]?.state;
      // A failed check triggers an immediate throttling measurement.
      limits.annotateHealth(container.id, health("unhealthy", { message: "Late." }));
      if (state?.kind === "exited") seen.isOomKilled = state.isOomKilled;
      else seen.percent = limits.throttledPercentOf(container.id);
    }
    await clock.advance((lines[index + 1]?.atMs ?? line.atMs + 20_000) - line.atMs);
  }
  return { ...seen, incidents };
}

for (const driver of ["systemd", "cgroupfs"]) {
  const text = readFileSync(new URL(`cgroup-v2/${driver}.jsonl`, import.meta.url), "utf8");
  const lines: Line[] = text
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line));
  const linesOf = (name: string) =>
    lines.filter((each) => each.name === name).sort((a, b) => a.atMs - b.atMs);

  t.test(`${driver}: an OOM-killed container causes one incident`, async (t) => {
    const { incidents, isOomKilled } = await replay(linesOf("hog"));
    matchWhole(t, incidents, [/was killed .*exit code 137.* 16 MiB/]);
    t.ok(isOomKilled);
  });

  t.test(
    `${driver}: three killed workers cause three incidents, and a later kill -9 none`,
    async (t) => {
      const { incidents, isOomKilled } = await replay(linesOf("parent"));
      matchWhole(
        t,
        incidents,
        [1, 2, 3].map((number) => new RegExp(`lost a process .*kill ${number} `)),
      );
      t.notOk(isOomKilled);
    },
  );

  t.test(
    `${driver}: a busy loop limited to a quarter of a CPU is throttled 75 % of the time`,
    async (t) => {
      const { incidents, percent } = await replay(linesOf("busy"));
      t.ok(Math.abs(percent - 75) <= 7.5, `${percent} %`);
      t.strictSame(incidents, []);
    },
  );
}
