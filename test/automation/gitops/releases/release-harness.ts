// A source that runs real Helm against the real API, on simulated nodes.

import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import type { Test } from "tap";
import { listRevisions } from "../../../../src/automation/gitops/releases/revisions.ts";
import type { RenderSettings } from "../../../../src/automation/gitops/render/rendered.ts";
import { runProgram } from "../../../../src/lib/io/run-program.ts";
import { objectsOfKind } from "../../../../src/model/state/objects/stored-object.ts";
import { KubeHarness } from "../../../features/kubernetes/harness.ts";
import type { Files } from "../git-server.ts";
import { startRendering } from "../render-harness.ts";
import { SyncedCluster } from "../sync/synced-cluster.ts";
import { chartFile } from "./charts.ts";

type Options = NonNullable<Parameters<SyncedCluster["sync"]>[1]> & {
  readonly settings?: Partial<RenderSettings>;
};

function behaviourOf(image: string) {
  if (image === "job:fails") return "fails";
  return image.startsWith("job:") ? "completes" : "serves";
}

/** `templates` are those of the chart `app`, whose one value is `version: 1`. */
export async function startRelease(t: Test, templates: Readonly<Record<string, string>>) {
  const rendering = await startRendering(t);
  const kube = await KubeHarness.start({ behaviourOf, nodes: ["n1"] });
  const shop = new SyncedCluster(kube);
  const files: Record<string, string> = {
    "app/Chart.yaml": chartFile,
    "app/values.yaml": "version: 1",
  };
  for (const [name, text] of Object.entries(templates)) files[`app/templates/${name}.yaml`] = text;
  await rendering.repository.commit(files);
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(kube.directory, name)), { recursive: true });
    writeFileSync(join(kube.directory, name), text);
  }

  const jobs = new Map<string, string>();
  const listRuns = () => {
    for (const { uid, name } of objectsOfKind(kube.cluster.state, "Job").values())
      jobs.set(uid, name);
    return [...jobs.values()];
  };
  let pause: { readonly job: string; readonly onReached: () => void } | undefined;
  const nodes = setInterval(() => {
    const runs = listRuns();
    if (pause && runs.includes(pause.job)) pause.onReached();
    else kube.run(1_000);
  }, 50);
  t.teardown(async () => {
    clearInterval(nodes);
    await shop[Symbol.asyncDispose]();
  });

  return {
    ...rendering,
    kube,
    shop,
    /** The name of each Job that has been created, in order. */
    listRuns,
    /** Stops the nodes when this Job appears, so that it does not finish. */
    pauseAt: (job: string) =>
      new Promise<void>((onReached) => {
        pause = { job, onReached };
      }),
    resume() {
      pause = undefined;
    },
    async push(changed: Files = {}, { settings, ...options }: Options = {}) {
      await using rendered = await rendering.open(changed, settings);
      return await shop.sync([], { ...options, rendered });
    },
    /** The first commit's chart, for {@link helm}. */
    chartPath: join(kube.directory, "app"),
    /** Runs Helm as a user does. */
    helm: (...args: string[]) =>
      runProgram([
        "env",
        `HOME=${kube.directory}`,
        "KUBECONFIG=",
        "helm",
        `--kube-apiserver=${kube.url}`,
        "--namespace=shop",
        ...args,
      ]),
    history: () =>
      listRevisions(kube.cluster.state).map(
        ({ release, number, status }) => `${release} ${number} ${status}`,
      ),
    password: async (name = "db") => (await kube.get("Secret", name, "shop")).data.password,
    image: async () =>
      (await kube.get("Deployment", "web", "shop")).spec.template.spec.containers[0].image,
  };
}
