// Renders a Helm chart with `helm template`.

import { mkdirSync, symlinkSync } from "node:fs";
import { join, relative } from "node:path";
import { gunzipSync } from "node:zlib";
import { readValidDocuments } from "../../../kubernetes/client/documents.ts";
import { warnOfRepeatedKeys } from "../../../kubernetes/client/repeated-keys.ts";
import { gitVersion } from "../../../kubernetes/object.ts";
import { isObject } from "../../../kubernetes/schema/json.ts";
import { maxRepositoryBytes } from "../limits.ts";
import { RenderError, type RenderedObjects } from "../rendered.ts";
import { joinPath, withPlace } from "./checkout.ts";
import type { RenderContext } from "./render-context.ts";
import { readMapping, readOutput, runOnCheckout } from "./render-objects.ts";
import { sandboxRoot } from "./sandbox.ts";

/** Capabilities that charts commonly test for, and that Helm knows only from a server. */
const apiVersions = [
  "apps/v1/Deployment",
  "autoscaling/v2/HorizontalPodAutoscaler",
  "batch/v1/CronJob",
  "networking.k8s.io/v1/Ingress",
  "networking.k8s.io/v1/NetworkPolicy",
  "policy/v1/PodDisruptionBudget",
];
const maxReleaseNameLength = 53;
/** The files that Helm interprets. Templates can read the others only through `.Files`. */
const chartFile =
  /^(?:(?:Chart|values|requirements)\.yaml$|\.helmignore$|(?:templates|charts)(?:\/|$))/;

/** The digests are of the inputs, since templates may use random values and the time. */
export async function renderChart(context: RenderContext): Promise<RenderedObjects["objects"]> {
  const { checkout, decryptor, directory, files, settings } = context;
  const { namespace, helmValues = "" } = settings;
  const charts = new Set([checkout.resolve(directory)]);
  for (const chart of charts)
    for (const each of await linkDependencies(context, chart)) charts.add(each);
  const defaults = [...charts].flatMap((chart) => checkout.findFile(chart, ["values.yaml"]) ?? []);
  for (const name of [...defaults, ...files]) {
    const text = (await decryptor.read(name, context)).toString();
    for (const document of readValidDocuments({ name, text }))
      warnOfRepeatedKeys(document, context.warn);
  }
  const inputs = listInputs(context, [...charts]).map((path) => [path, checkout.digest(path)]);
  const digest = context.digest([inputs, helmValues]);
  const release = namespace.replaceAll("_", "-").slice(0, maxReleaseNameLength).replace(/-+$/, "");
  const output = await runOnCheckout(
    context,
    directory,
    [
      "helm",
      "template",
      release,
      join(sandboxRoot, directory),
      `--namespace=${namespace}`,
      `--kube-version=${gitVersion}`,
      `--api-versions=${apiVersions.join(",")}`,
      ...files.map((file) => `--values=${join(sandboxRoot, file)}`),
      "--values=/source-values.yaml",
    ],
    { "/source-values.yaml": helmValues },
  );
  return output
    .split(/^(?=---\n# Source: )/m)
    .flatMap((text) =>
      readOutput(context, join(directory, /^# Source: [^/]*\/(.*)/m.exec(text)?.[1] ?? ""), text),
    )
    .map((each) => ({ ...each, digest }));
}

/** Links `file://` dependencies into `charts/`, and returns their paths. */
async function linkDependencies(context: RenderContext, chart: string): Promise<readonly string[]> {
  const { checkout } = context;
  const file = join(chart, "Chart.yaml");
  const { dependencies } = await readMapping(context, file, ["dependencies"]);
  const folder = checkout.resolve(join(chart, "charts"));
  const vendored = checkout
    .list(folder)
    .map((path) => path.replace(/(?:\/.*|-v?\d+\.\d.*\.tgz)$/, ""));
  const linked = new Set<string>();
  for (const { name, repository } of [dependencies].flat().filter(isObject)) {
    if (!repository || vendored.includes(String(name))) continue;
    const path = /^file:\/\/(.*)/.exec(String(repository))?.[1];
    if (path === undefined)
      throw new RenderError(
        "render_failed",
        `${file}: the dependency ${name} is not in the repository. Run \`helm dependency build\`, and commit ${folder}.`,
      );
    linked.add(withPlace(file, () => checkout.resolve(joinPath(chart, path))));
  }
  for (const [index, path] of [...linked].entries()) {
    mkdirSync(join(checkout.root, folder), { recursive: true });
    symlinkSync(
      relative(`/${folder}`, `/${path}`),
      join(checkout.root, folder, `skein-dependency-${index}`),
    );
  }
  return [...linked];
}

/** Leaves out what cannot affect the output, such as a README or another environment's values. */
function listInputs(
  { checkout, decryptor, files, settings }: RenderContext,
  charts: readonly string[],
): readonly string[] {
  const list = (isIncluded?: (name: string) => boolean) => [
    ...charts.flatMap((chart) =>
      checkout.listFiles(chart, isIncluded).map((name) => join(chart, name)),
    ),
    ...files,
  ];
  const interpreted = list((name) => chartFile.test(name));
  const readsFiles =
    settings.helmValues?.includes(".Files") ||
    interpreted.some((path) =>
      path.endsWith(".tgz")
        ? mayReadFiles(checkout.read(path))
        : decryptor.peek(path)?.includes(".Files"),
    );
  return readsFiles ? list() : interpreted;
}

/** A packaged chart can read its parent's files in a template that the parent includes. */
function mayReadFiles(archive: Buffer): boolean {
  try {
    const tar = gunzipSync(archive, { maxOutputLength: maxRepositoryBytes });
    return tar.includes(".Files") || tar.includes(".tgz\0");
  } catch {
    // Helm reports what is wrong with it.
    return true;
  }
}
