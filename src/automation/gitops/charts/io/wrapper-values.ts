// Refuses values that were written for a third-party chart, but are given to the chart that wraps it.

import { join } from "node:path";
import { readValidDocuments } from "../../../../features/kubernetes/client/documents.ts";
import { asObject, type JsonObject } from "../../../../features/kubernetes/schema/json.ts";
import { decodeFile } from "../../render/decode-file.ts";
import type { RenderContext } from "../../render/io/render-context.ts";
import { readMapping } from "../../render/io/render-objects.ts";
import { renderFailure } from "../../render/rendered.ts";
import { listDependencies } from "./chart-lock.ts";

/**
 * Helm ignores such values. The output of `helm get values`, committed as it is, would therefore
 * reset an adopted release to the chart's defaults, including its storage and passwords.
 */
export async function checkWrapperValues(context: RenderContext): Promise<void> {
  const { checkout, directory } = context;
  // Templates and committed subcharts may read any key.
  const hasOwn = (folder: string) => checkout.list(join(directory, folder)).length > 0;
  if (hasOwn("templates") || hasOwn("charts")) return;
  const chart = await readMapping(context, join(directory, "Chart.yaml"), ["dependencies"]);
  const dependencies = listDependencies(chart);
  const names = dependencies.map(({ name, alias }) => String(alias || name));
  const known = ["global", "tags", ...names, ...dependencies.flatMap(listConditionKeys)];
  for (const file of await readValuesFiles(context)) {
    const keys = [...readValidDocuments(file)].flatMap(({ value }) => Object.keys(asObject(value)));
    const unused = keys.find((key) => !known.includes(key));
    if (unused === undefined) continue;
    const message = `${file.name}: no chart reads the key ${unused}. Indent a dependency's values under its name: ${names.join(", ")}.`;
    // Beside values that are in the right place, a key may only hold YAML anchors.
    if (keys.some((key) => names.includes(key))) context.warn(message);
    else throw renderFailure(message);
  }
}

function listConditionKeys({ condition }: JsonObject): readonly string[] {
  return String(condition ?? "")
    .split(",")
    .map((path) => path.trim().replace(/\..*/, ""));
}

async function readValuesFiles(context: RenderContext) {
  const { checkout, decryptor, directory, files, settings } = context;
  const defaults = checkout.findFile(directory, ["values.yaml"]);
  const texts = [{ name: "The source's values", text: settings.helmValues ?? "" }];
  for (const name of defaults ? [defaults, ...files] : files)
    texts.push({ name, text: decodeFile(name, await decryptor.read(name, context)) });
  return texts;
}
