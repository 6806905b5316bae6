// Measures whole commands on a project of ten services, compared with Docker Compose.

import { existsSync } from "node:fs";
import { mkdtempDisposable, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { composeProgram } from "../compose-tool.ts";
import { UnableToRun } from "./errors.ts";
import { type OrchestrateTestbed, untilQuiet } from "./orchestrate-testbed.ts";
import { type Case, toCase } from "./report.ts";

const serviceCount = 10;
/** The default `monitor` period, which Compose does not have. */
const monitorMs = 5_000;
const updateTarget = 1 / 1.2;

type Times = { readonly unchangedMs: number; readonly updateMs: number };
type Tool = { readonly program: string; readonly up: readonly string[] };

/** Measures an unchanged `up`, and an update of all services, until the command returns. */
export async function measureDeploy(testbed: OrchestrateTestbed): Promise<readonly Case[]> {
  if (!existsSync(composeProgram))
    throw new UnableToRun(`The load deploy needs ${composeProgram}. Run: npm run setup:test`);
  const skein = { program: testbed.hosts.program, up: ["up"] };
  const compose = { program: composeProgram, up: ["up", "-d", "--wait"] };
  const ours: Times[] = [];
  const peer: Times[] = [];
  const turns = [
    async () => peer.push(await runRound(testbed, compose)),
    async () => ours.push(await runRound(testbed, skein)),
  ];
  for (let round = 1; round <= testbed.rounds; round += 1) {
    for (const turn of round % 2 === 1 ? turns : turns.toReversed()) await turn();
    const latest = { ours: ours.at(-1), compose: peer.at(-1) };
    testbed.log(`${serviceCount} services, round ${round}: ${JSON.stringify(latest)}`);
  }
  return [
    toCase({
      name: `unchanged up of ${serviceCount} services`,
      unit: "ms",
      better: "less",
      ours: ours.map(({ unchangedMs }) => unchangedMs),
      peer: peer.map(({ unchangedMs }) => unchangedMs),
      peerName: "compose",
      bar: 1,
    }),
    toCase({
      name: `update of ${serviceCount} services, without the monitor period`,
      unit: "ms",
      better: "less",
      ours: ours.map(({ updateMs }) => updateMs - monitorMs),
      peer: peer.map(({ updateMs }) => updateMs),
      peerName: "compose",
      bar: updateTarget,
    }),
  ];
}

async function runRound(testbed: OrchestrateTestbed, { program, up }: Tool): Promise<Times> {
  await untilQuiet(testbed);
  await using directory = await mkdtempDisposable(join(tmpdir(), "skein-bench-"));
  const file = join(directory.path, "compose.yaml");
  const time = async (...args: readonly string[]) => {
    testbed.signal.throwIfAborted();
    const argv = ["env", `COMPOSE_FILE=${file}`, program, ...args];
    const startedAt = performance.now();
    const { status, stderr } = await testbed.hosts.execAsync(1, argv);
    if (status !== 0) throw new UnableToRun(`${program} ${args[0]} failed: ${stderr.trim()}`);
    return Math.round(performance.now() - startedAt);
  };
  await writeFile(file, formatProject(1));
  await time(...up);
  const unchangedMs = await time(...up);
  await writeFile(file, formatProject(2));
  const updateMs = await time(...up);
  await time("down");
  return { unchangedMs, updateMs };
}

/** All services run on the first host, where Compose runs them too. */
function formatProject(version: number): string {
  const service = {
    image: `skein-test/web:${version}`,
    deploy: { placement: { constraints: ["node.hostname == m1"] } },
  };
  const entries = Array.from({ length: serviceCount }, (_, index) => [`s${index}`, service]);
  return JSON.stringify({ name: "project", services: Object.fromEntries(entries) });
}
