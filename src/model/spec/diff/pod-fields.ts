// Formats the settings of a sandboxed pod as names and values.

import type { InputSource } from "../pods/input-spec.ts";
import type { SandboxSpec } from "../pods/sandbox-spec.ts";
import type { TaskTemplate } from "../service-spec.ts";

type Entries = readonly (readonly [name: string, value: string])[];

/** Each new template has other values for these. */
const revisionLabels = ["pod-template-hash", "controller-revision-hash"];

export function listPodLabels({ labels }: SandboxSpec): Entries {
  return Object.entries(labels).filter(([name]) => !revisionLabels.includes(name));
}

/** The values may be secret. */
export function listVariables({ variables = [] }: Pick<TaskTemplate, "variables">): Entries {
  return variables.map(({ name, source }) => [
    source.kind === "all" ? `${name}* from ${formatSource(source)}` : name,
    formatSource(source),
  ]);
}

export function listProjections({ projections = [] }: Pick<TaskTemplate, "projections">): Entries {
  return projections.map(({ target, subpath, files }) => {
    const sources = files.map(({ name, source }) =>
      source.kind === "text" ? name : formatSource(source),
    );
    return [target, sources.join(" + ") + (subpath ? ` subpath=${subpath}` : "")];
  });
}

function formatSource(source: InputSource): string {
  switch (source.kind) {
    case "text":
      return source.text;
    case "key":
      return `${source.set.kind} ${source.set.name} key ${source.key}`;
    case "all":
      return `${source.set.kind} ${source.set.name}`;
    case "field":
      return source.path;
    case "capacity":
      return "node capacity";
    case "token":
      return "service account token";
  }
}
