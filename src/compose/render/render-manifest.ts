import { Document, visit } from "yaml";
import { omitEmpty } from "../../model/spec/diff/omit-defaults.ts";
import type { Json, Manifest } from "../../model/spec/service-spec.ts";
import { filesToRender, renderFiles } from "./render-files.ts";
import { renderHookJobs } from "./render-hook-jobs.ts";
import { VolumeRenderer } from "./render-mounts.ts";
import { NetworkRenderer } from "./render-networks.ts";
import { renderServices } from "./render-pod.ts";

export type RenderedManifest = Pick<Manifest, "namespace" | "services"> &
  Partial<
    Pick<Manifest, "context" | "builds" | "containerNames" | "extensions" | "configs" | "secrets">
  >;

/**
 * Renders service specs as a Compose file that parses back to the same specs. The output is valid
 * for `docker-compose` 1.29: newer settings use `x-` keys. Defaults are omitted.
 */
export function renderManifest(manifest: RenderedManifest): Readonly<Record<string, Json>> {
  const { namespace, containerNames, extensions = {} } = manifest;
  const { services, hooks } = renderHookJobs(manifest.services);
  const files = filesToRender({ ...manifest, services });
  const volumes = new VolumeRenderer(namespace, services, files.secrets);
  const networks = new NetworkRenderer(namespace, services);
  // A single service keeps the key itself, so that its part of the file is complete.
  const hasProjectBehavior =
    services.length > 1 && services.every(({ onlyReportsHealth }) => onlyReportsHealth);
  const file = { volumes, networks, files, containerNames, hasProjectBehavior };
  const entries = services
    .flatMap((spec) => renderServices(spec, services, file))
    .map(([name, keys]) => {
      const all = { ...keys, ...hooks.get(name), ...renderBuild(manifest, name) };
      return [name, escapeAll(all)] as const;
    });
  const { jobs = [], rest = [] } = Object.groupBy(entries, ([, keys]) =>
    "triggers" in keys ? "jobs" : "rest",
  );
  return {
    "x-namespace": namespace,
    ...omitEmpty({ "x-context": manifest.context }),
    ...(hasProjectBehavior && { "x-behavior": "compose" }),
    ...escapeAll(extensions),
    services: Object.fromEntries(rest),
    ...(jobs.length > 0 && { jobs: Object.fromEntries(jobs) }),
    ...escapeAll(networks.renderTopLevel()),
    ...escapeAll(volumes.renderTopLevel()),
    ...escapeAll(renderFiles(files, namespace)),
  };
}

function renderBuild({ builds }: RenderedManifest, name: string): Record<string, Json> {
  const build = builds?.find(({ service }) => service === name);
  return build === undefined ? {} : { build: omitEmpty(build.keys) };
}

/** Strings that the serializer would not quote, but that YAML 1.1 parsers misread. */
const needsQuotes = /^(?:=|.*\t.*)$|^\s+\n/;
/** Characters that YAML 1.1 forbids or treats as line breaks, and bidirectional controls. */
const unprintable = /[\x7f-\x9f\u2028-\u202e\u2066-\u2069\ufeff\ufffe\uffff]/g;

/** Renders the manifest as text that YAML 1.1 and 1.2 parsers read identically. */
export function renderManifestText(manifest: RenderedManifest): string {
  const document = new Document(renderManifest(manifest), {
    compat: "yaml-1.1",
    aliasDuplicateObjects: false,
  });
  visit(document, {
    Scalar: (_key, node) => {
      const { value } = node;
      if (typeof value !== "string") return;
      if (needsQuotes.test(value) || value.search(unprintable) >= 0) node.type = "QUOTE_DOUBLE";
    },
  });
  return document
    .toString({ lineWidth: 0 })
    .replace(
      unprintable,
      (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
    );
}

/** Escapes dollar signs, which would otherwise start a variable. */
function escapeDollars(text: string): string {
  return text.replaceAll("$", "$$$$");
}

function escapeAll<Value extends Json | Readonly<Record<string, Json>>>(value: Value): Value {
  const visit = (inner: Json): Json => {
    if (typeof inner === "string") return escapeDollars(inner);
    if (Array.isArray(inner)) return inner.map(visit);
    if (typeof inner !== "object" || inner === null) return inner;
    return Object.fromEntries(Object.entries(inner).map(([key, each]) => [key, visit(each)]));
  };
  return visit(value as Json) as Value;
}
