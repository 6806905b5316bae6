import type { Container } from "../../../src/agent/runtime/index.ts";
import { findCgroup } from "../../../src/lib/stats/cgroup.ts";
import { TaskMeter } from "../../../src/lib/stats/index.ts";
import { measureProcessTree, readNetworkBytes } from "../../../src/lib/stats/processes.ts";

export type Files = Readonly<Record<string, string>>;

/** Creates a meter for these containers on a fake /proc and /sys. */
export function createFakeMeter(containers: readonly Container[], files: () => Files): TaskMeter {
  const read = (path: string) => files()[path];
  const list = (folder: string) => [
    ...new Set(
      Object.keys(files())
        .filter((path) => path.startsWith(`${folder}/`))
        .map((path) => path.slice(folder.length + 1).replace(/\/.*/, "")),
    ),
  ];
  return new TaskMeter(() => containers, {
    findCgroup: (container) => findCgroup(container, read),
    measureProcessTree: (pid) => measureProcessTree(pid, { read, list }),
    readNetworkBytes: (pid) => readNetworkBytes(pid, read),
  });
}
