import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { DemoNode } from "../demo/cluster.ts";
import { buildPackage } from "../package.ts";
import { UnableToRun } from "./errors.ts";
import { type Bench, type BenchOptions, type Case, describeLoad, toCase } from "./report.ts";

const firstFrameMs = 200;

/** The `ui` benchmark: the startup time of the packaged terminal UI, including that of `script`. */
export const uiBench: Bench = {
  name: "ui",
  summary: "from the start of the terminal UI to its first frame, and to the first response",
  loads: ["start"],
  defaults: { rounds: 15, seconds: 1 },
  run,
};

async function run({ rounds, signal, log }: BenchOptions): Promise<readonly Case[]> {
  log(describeLoad());
  const directory = mkdtempSync(join(tmpdir(), "skein-bench-"));
  await using undo = new AsyncDisposableStack();
  undo.defer(() => rmSync(directory, { recursive: true, force: true }));
  const program = await buildPackage(join(directory, "package"));
  const node = new DemoNode({
    ...{ name: "n1", address: "127.0.216.1", directory, runtime: "process" },
    ...{ program: [program], flags: ["--names=off"] },
  });
  undo.defer(() => node.remove());
  await node.start(undefined);
  // The first start fills the compile cache.
  await start(program, node.socketPath, signal);
  const starts: (readonly [number, number])[] = [];
  for (let round = 0; round < rounds; round += 1) {
    starts.push(await start(program, node.socketPath, signal));
  }
  const peer = starts.map(() => firstFrameMs);
  const common = { unit: "ms", better: "less", peer, peerName: "limit" } as const;
  return [
    toCase({ ...common, name: "first frame", ours: starts.map(([first]) => first), bar: 1 }),
    toCase({
      ...common,
      name: "first response",
      ours: starts.map(([, response]) => response),
      bar: null,
    }),
  ];
}

async function start(
  program: string,
  host: string,
  signal: AbortSignal,
): Promise<[number, number]> {
  const fromMs = performance.now();
  const terminal = spawn("script", ["-qec", `exec '${program}' ui`, "/dev/null"], {
    env: { ...process.env, SKEIN_HOST: host, TERM: "xterm", LANG: "C.UTF-8", SHELL: "/bin/sh" },
    signal,
  });
  const marks = ["Connecting", "Compose file"];
  const times: number[] = [];
  let shown = "";
  terminal.stdout.on("data", (bytes: Buffer) => {
    shown += bytes;
    if (bytes.includes("\x1b[5n")) terminal.stdin.write("\x1b[0n");
    for (const mark of marks.slice(times.length).filter((each) => shown.includes(each))) {
      times.push(performance.now() - fromMs);
      if (mark === marks.at(-1)) terminal.stdin.write("q");
    }
  });
  terminal.stdin.on("error", () => undefined);
  await once(terminal, "close");
  const [first, response] = times;
  if (first === undefined || response === undefined) throw new UnableToRun(`It showed: ${shown}`);
  return [first, response];
}
