// Finds the third-party code and data in a bundle.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import schemaTable from "../../src/features/kubernetes/schema/table.json" with { type: "json" };
import { listFrozenFiles, readOrigin } from "../freeze/frozen-files.ts";
import { root } from "../run.ts";

export type Component = {
  readonly type: "library" | "data";
  readonly name: string;
  readonly version: string;
  /** An SPDX expression. */
  readonly licence: string;
  readonly description?: string;
  /** The directory of its npm package, if it has one. */
  readonly directory?: string;
};

/** Returns each version of a component once, in a fixed order. */
export function findComponents(modules: readonly string[]): readonly Component[] {
  const byRelease = new Map(
    modules
      .flatMap(findOrigins)
      .map((component) => [`${component.name} ${component.version}`, component]),
  );
  return [...byRelease].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, component]) => component);
}

function findOrigins(module: string): readonly Component[] {
  if (module === join(root, "src/features/kubernetes/schema/table.json"))
    return listSchemaOrigins();
  if (module.endsWith(".cjs") && listFrozenFiles().includes(module))
    return listFrozenLibraries(module);
  if (module.startsWith(join(root, "src/"))) return [];
  if (module.startsWith("\0rolldown/") || module.startsWith("\0@oxc-project")) {
    const description = "Only the runtime helpers that the bundler adds to its output.";
    return [{ ...readPackage(join(root, "node_modules/rolldown")), description }];
  }
  const directory = /^(.*\/node_modules\/(?:@[^/]+\/)?[^/]+)\//.exec(module)?.[1];
  if (directory !== undefined) return [readPackage(directory)];
  if (module === join(root, "package.json") || module === "\0unused") return [];
  throw new Error(
    `The origin of the bundled module ${JSON.stringify(module)} is unknown. Add it to scripts/release/components.ts.`,
  );
}

/** A frozen state machine keeps the versions of its release. Their licences are the installed ones'. */
function listFrozenLibraries(file: string): readonly Component[] {
  return Object.entries(readOrigin(file).libraries).map(([name, version]) => ({
    ...readPackage(join(root, "node_modules", name)),
    version,
  }));
}

function listSchemaOrigins(): readonly Component[] {
  return [
    {
      type: "data",
      name: "kubernetes-api-schema",
      version: schemaTable.kubernetesVersion,
      licence: "Apache-2.0",
      description:
        "Names, types and numbers of fields, derived from the API definitions of The Kubernetes Authors.",
    },
    {
      ...readPackage(join(root, "node_modules/@kubernetes-models/gateway-api")),
      type: "data",
      description: "Names and types of Gateway API fields, derived from its type declarations.",
    },
  ];
}

export function readPackage(directory: string): Component {
  const file = join(directory, "package.json");
  const { name, version, license } = JSON.parse(readFileSync(file, "utf8"));
  if (typeof license !== "string" || license === "")
    throw new Error(`${file} declares no licence. Use another version or package.`);
  return { type: "library", name, version, licence: license, directory };
}
