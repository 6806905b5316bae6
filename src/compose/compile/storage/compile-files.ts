// Compiles the top-level `configs` and `secrets`.

import type { FileSpec } from "../../../model/spec/service-spec.ts";
import type { ValueMount } from "../../../model/spec/storage/stored-value-spec.ts";
import type { LoadedManifest } from "../../load/load-manifest.ts";
import type { Section } from "../../load/section.ts";
import { compileLabels } from "../container/compile-environment.ts";
import { readExternal } from "../external.ts";

type Kind = ValueMount["kind"];
type Variables = Readonly<Record<string, string>>;

export type DeclaredFiles = Readonly<Record<`${Kind}s`, readonly FileSpec[]>>;

export function compileFiles(
  top: Section,
  namespace: string,
  environments: LoadedManifest["environments"],
): DeclaredFiles {
  const compile = (kind: Kind) =>
    top
      .named(`${kind}s`, (key) => `in ${kind} \`${key}\``)
      .map(({ name: key, section }) =>
        compileFile(section, {
          kind,
          key,
          namespace,
          included: environments.get(`${kind}s.${key}`),
        }),
      );
  return { configs: compile("config"), secrets: compile("secret") };
}

function compileFile(
  section: Section,
  options: {
    readonly kind: Kind;
    readonly key: string;
    readonly namespace: string;
    readonly included: Variables | undefined;
  },
): FileSpec {
  const { kind, key, namespace } = options;
  const { isExternal, name } = readExternal(section);
  const sources = [
    ...readSources(section, kind, options.included),
    ...(isExternal ? [external] : []),
  ];
  // `x-command` is a source too, and has been reported as unsupported.
  const hasCommand = kind === "secret" && section.entries.has("x-command");
  if (sources.length > 1 || (sources.length === 0 && !hasCommand)) {
    const words = kind === "config" ? "`file`, `environment`, `content`" : "`file`, `environment`";
    section.diagnostics.problem(
      section.position,
      `the ${kind} \`${key}\` must have one of ${words} or \`external: true\``,
      "set exactly one",
    );
  }
  const labels = compileLabels(section, section.diagnostics);
  return {
    key,
    name: name ?? (isExternal ? key : `${namespace}_${key}`),
    source: sources[0] ?? external,
    ...(Object.keys(labels).length > 0 && { labels }),
    ...(section.choice("template_driver", ["golang"]) && { isTemplate: true }),
  };
}

const external = { kind: "external" } as const;

function readSources(
  section: Section,
  kind: Kind,
  included: Variables | undefined,
): readonly FileSpec["source"][] {
  const path = section.text("file");
  const variable = section.text("environment");
  const content = kind === "config" ? readContent(section) : undefined;
  return [
    ...(path === undefined ? [] : [{ kind: "file", path } as const]),
    ...(variable === undefined
      ? []
      : [
          {
            kind: "environment",
            variable,
            ...(included && { read: () => included[variable] }),
          } as const,
        ]),
    ...(content === undefined ? [] : [{ kind: "content", text: content } as const]),
  ];
}

/** The content may be empty, which blanks a file of the image. */
function readContent(section: Section): string | undefined {
  const tree = section.tree("content");
  return tree?.kind === "scalar" && tree.type !== "null" ? tree.text : section.text("content");
}
