// Prepares a chart and its values for Helm, and reads what Helm renders of them.

import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { DeployError } from "../../../../api/client/deploy-context.ts";
import { readDocuments } from "../../../../features/kubernetes/client/documents.ts";
import { warnOfRepeatedKeys } from "../../../../features/kubernetes/client/repeated-keys.ts";
import { resolveDependencies } from "../../charts/io/dependencies.ts";
import { decodeFile } from "../decode-file.ts";
import { maxRepositoryBytes } from "../limits.ts";
import type { ChartText, RenderedChart } from "../rendered.ts";
import type { RenderContext } from "./render-context.ts";
import { listDecryptedFiles, readOutput } from "./render-objects.ts";
import { sandboxRoot } from "./sandbox.ts";

/** Digests become label values, which have at most 63 characters. */
const digestLength = 48;
const sourceValuesFile = "/source-values.yaml";
/** The files that Helm interprets. Templates can read the others only through `.Files`. */
const chartFile =
  /^(?:(?:Chart|values|requirements)\.yaml$|\.helmignore$|(?:templates|charts)(?:\/|$))/;
/** The usual files beside a chart that no library reads. */
const inertFile = /^(?:[^/]+\.md|Chart\.lock|(?:values|secrets)[^/]+\.yaml)$/;

/** The digests are of the inputs, since templates may use random values and the time. */
export async function renderChart(context: RenderContext): Promise<RenderedChart> {
  const { checkout, decryptor, directory, files, settings } = context;
  const { helmValues = "" } = settings;
  const { charts, remote } = await resolveDependencies(context);
  const defaults = charts.flatMap((chart) => checkout.findFile(chart, ["values.yaml"]) ?? []);
  const values = new Map<string, unknown>();
  for (const name of [...defaults, ...files]) {
    const text = decodeFile(name, await decryptor.read(name, context));
    values.set(name, parseValues(context, name, text));
  }
  const inputs = listInputs(context, charts, remote.length > 0).map((path) => [
    path,
    checkout.digest(path),
  ]);
  const meanings = inputs.map(([path = "", content]) => [path, values.get(path) ?? content]);
  // The rest of Chart.lock, such as its date, has no effect.
  const versions = remote.map(({ version }) => version);
  const digest = context.digest([meanings, helmValues, ...versions]).slice(0, digestLength);
  const valuesFiles = [...files.map((file) => join(sandboxRoot, file)), sourceValuesFile];
  return {
    format: "chart",
    digest,
    filesDigest: context.digest([inputs, helmValues]),
    release: settings.release,
    directory,
    checkout: checkout.root,
    files: listDecryptedFiles(context).set(sourceValuesFile, helmValues),
    remoteCharts: remote,
    arguments: [join(sandboxRoot, directory), ...valuesFiles.map((file) => `--values=${file}`)],
    readOutput: async (text) => ({
      ...readChartText(context, text),
      signature: context.digest(["manifest", digest, text.manifest]).slice(0, digestLength),
    }),
  };
}

function readChartText(context: RenderContext, { manifest, hooks }: ChartText) {
  const warnings: string[] = [];
  const read = (text: string) => {
    const template = join(context.directory, /^# Source: [^/]*\/(.*)/m.exec(text)?.[1] ?? "");
    return readOutput({ ...context, warn: (warning) => warnings.push(warning) }, template, text);
  };
  return {
    objects: manifest.split(/^(?=---\n# Source: )/m).flatMap(read),
    hooks: hooks.flatMap((hook) => read(`---\n# Source: ${hook.path}\n${hook.manifest}`)),
    warnings,
  };
}

/** Returns the values without comments and layout. Undefined if malformed, which Helm reports. */
function parseValues({ warn }: RenderContext, name: string, text: string): unknown {
  try {
    const documents = [...readDocuments({ name, text })];
    for (const document of documents) warnOfRepeatedKeys(document, warn);
    return documents.map(({ value }) => value).filter((value) => value !== null);
  } catch (error) {
    if (error instanceof DeployError) return undefined;
    throw error;
  }
}

/** Leaves out what cannot affect the output, such as a README or another environment's values. */
function listInputs(
  { checkout, decryptor, files, settings }: RenderContext,
  charts: readonly string[],
  hasRemoteCharts: boolean,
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
  if (readsFiles) return list();
  // A template may include one of a remote library chart, which is not downloaded to find out.
  const mayUseLibrary =
    hasRemoteCharts && charts.some((chart) => checkout.list(join(chart, "templates")).length > 0);
  return mayUseLibrary ? list((name) => !inertFile.test(name)) : interpreted;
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
