import { spawnSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import t from "tap";
import { cpuSeconds, residentMib } from "../../../scripts/bench/processes.ts";
import { DemoNode } from "../../../scripts/demo/cluster.ts";
import { buildPackage } from "../../../scripts/package.ts";
import type { NodeView } from "../../../src/api/contract/index.ts";
import { isLong } from "../../tier.ts";
import { shortDirectory } from "../directory.ts";
import { whyNoNode } from "../one-node.ts";
import { joinCluster } from "../process-cluster.ts";

/**
 * The resource limits of an idle daemon. Without `--long`, other tests run concurrently and JIT
 * compilation continues, so only a busy loop can be detected.
 */
const limit = { percentOfCore: isLong ? 1 : 3, residentMib: 120 };

/**
 * The CPU time of a Node start on the reference host, in ms. The limit is scaled up on slower
 * hosts.
 */
const referenceStartMs = 70;

/** One undisturbed window is enough, since an idle daemon behaves the same in each. */
const windowMs = 20_000;
const maxWindows = 9;

/** Unsets the test runner's preloads, and CA certificates that no daemon needs. */
const unsetRunnerVariables = ["-u", "NODE_OPTIONS", "-u", "NODE_EXTRA_CA_CERTS"];

function nodeStartMs(): number {
  const script = "const { user, system } = process.cpuUsage(); (user + system) / 1000";
  const starts = Array.from({ length: 5 }, () =>
    // The runner adds its variables to any environment passed here.
    Number(spawnSync("/usr/bin/env", ["-i", process.execPath, "-p", script]).stdout),
  );
  return Math.min(...starts);
}

/** The highest CPU usage of any daemon in a window, and the highest memory at its end. */
type Window = { readonly percent: number; readonly memory: number };

const skip = await whyNoNode();
t.test(
  `an idle daemon uses less than ${limit.percentOfCore} % of a core and ${limit.residentMib} MiB`,
  { skip, timeout: 300_000 },
  async (t) => {
    const startMs = nodeStartMs();
    const percentOfCore = limit.percentOfCore * Math.max(1, startMs / referenceStartMs);
    const directory = shortDirectory(t);
    const program = ["/usr/bin/env", ...unsetRunnerVariables, await buildPackage(directory)];
    const nodes = [1, 2, 3].map(
      (number) =>
        new DemoNode({
          name: `n${number}`,
          address: `127.0.85.${number}`,
          directory,
          runtime: "docker",
          flags: ["--timing=lan"],
          program,
        }),
    );
    const [first, ...others] = nodes;
    if (first === undefined) throw new Error("no node");
    await using started = new AsyncDisposableStack();
    started.defer(() => first.remove());
    // Restart once: the process that fills the compile cache keeps an extra 12 MiB.
    await first.start(undefined);
    await first.stop("SIGINT");
    await first.start(undefined);
    for (const node of others) started.defer(() => node.remove());
    await joinCluster([first], others);

    const used = () => nodes.map(({ pid = 0 }) => cpuSeconds(pid));
    const windows: Window[] = [];
    const isWithin = ({ percent, memory }: Window) =>
      percent < percentOfCore && memory < limit.residentMib;
    do {
      const before = used();
      await sleep(windowMs);
      const seconds = used().map((each, i) => each - (before[i] ?? 0));
      windows.push({
        percent: (Math.max(...seconds) / (windowMs / 1_000)) * 100,
        memory: Math.max(...nodes.map(({ pid = 0 }) => residentMib(pid))),
      });
    } while (!windows.some(isWithin) && windows.length < maxWindows);

    const ready = ((await first.get<readonly NodeView[]>("/v1/nodes")) ?? []).filter(
      ({ status }) => status === "ready",
    );
    t.equal(ready.length, nodes.length, "they are one cluster");
    const shown = windows.map(
      ({ percent, memory }) => `${percent.toFixed(2)} % of a core and ${memory.toFixed(0)} MiB`,
    );
    t.comment(
      `Node starts in ${startMs} ms of CPU time; highest usage per window: ${shown.join(", ")}`,
    );
    t.ok(
      windows.some(isWithin),
      `at most ${percentOfCore.toFixed(2)} % and ${limit.residentMib} MiB`,
    );
  },
);
