// Runs each situation for every way to deploy a project, so that no default holds for only one.

import t, { type Test } from "tap";
import { resolveSpecs } from "../../src/features/services/resolve-specs.ts";
import { sync } from "../automation/gitops/sync/compose-project.ts";
import { SyncedCluster } from "../automation/gitops/sync/synced-cluster.ts";
import { parseValid } from "../compose/parse.ts";
import { type Document, KubeHarness } from "../features/kubernetes/harness.ts";
import { namespace } from "../features/kubernetes/routes/fixture.ts";
import { behaviourOf } from "../features/kubernetes/workloads/manifests.ts";

/** The project `shop`, in each format that can express it. */
export type Project = {
  /** A Compose file without its name. */
  readonly file?: object;
  readonly objects?: readonly Document[];
};

type Format = keyof Project;
type Deploy = (project: Project) => Promise<unknown>;

type Way = {
  readonly format: Format;
  readonly connect: (kube: KubeHarness) => Deploy;
};

type Row = {
  readonly situation: string;
  /** By default both. */
  readonly format?: Format;
  /** Returns what a user would observe. The image `completes` exits with 0, and `fails` with 1. */
  readonly run: (deploy: Deploy, kube: KubeHarness, t: Test) => Promise<unknown>;
  readonly expected: unknown;
};

const compile = ({ file }: Project) =>
  parseValid(JSON.stringify({ name: "shop", ...file })).services;

async function up({ deps, cluster }: KubeHarness, project: Project): Promise<void> {
  const { signal } = deps;
  const resolver = { ...deps, isPortTaken: async () => false };
  const specs = await resolveSpecs(resolver, compile(project), { isDryRun: false, signal });
  const command = { kind: "put_services", specs, nowMs: cluster.now } as const;
  const outcome = await deps.submit(command, { author: "local", signal });
  if ("message" in outcome) throw new Error(outcome.message);
}

const ways: Readonly<Record<string, Way>> = {
  Compose: { format: "file", connect: (kube) => (project) => up(kube, project) },
  kubectl: {
    format: "objects",
    connect:
      (kube) =>
      ({ objects = [] }) =>
        kube.apply(namespace("shop"), ...objects),
  },
  "Git with Compose": {
    format: "file",
    connect: (kube) => {
      const source = new SyncedCluster(kube);
      return (project) => sync(source, compile(project));
    },
  },
  "Git with manifests": {
    format: "objects",
    connect: (kube) => {
      const source = new SyncedCluster(kube);
      return ({ objects = [] }) => source.sync(objects);
    },
  },
};

export function testWays(rows: readonly Row[]): void {
  for (const { situation, format, run, expected } of rows) {
    for (const [name, way] of Object.entries(ways)) {
      if (format !== undefined && format !== way.format) continue;
      t.test(`${name}: ${situation}`, async (t) => {
        await using kube = await KubeHarness.start({ nodes: ["n1"], behaviourOf });
        t.strictSame(await run(way.connect(kube), kube, t), expected);
      });
    }
  }
}
