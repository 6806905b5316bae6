// Implements `skein config`, `lint` and `export`, which print or check Compose files.

import { lintManifest } from "../../../compose/lint.ts";
import { formatProblem } from "../../../compose/load/diagnostics.ts";
import {
  type RenderedManifest,
  renderManifest,
  renderManifestText,
} from "../../../compose/render/render-manifest.ts";
import { manifestSchema } from "../../../compose/schema/json-schema.ts";
import { rejectKubernetesManifests } from "../../project/kubernetes-files.ts";
import {
  formatNotices,
  loadManifestFiles,
  type ManifestFlags,
  readManifest,
} from "../../project/manifest-files.ts";
import { CliError } from "../../session/cli-error.ts";
import { requireKnownSettings } from "../../session/daemon-version.ts";
import { addTargetFlags, toProjectArguments } from "../../session/qualify-commands.ts";
import { type Session, show, warnWithoutQuorum } from "../../session/session.ts";

type ConfigFlags = ManifestFlags & {
  readonly format?: string;
  readonly quiet?: boolean;
  readonly schema?: boolean;
  readonly services?: boolean;
  readonly images?: boolean;
};

/** `skein config`: prints the merged files with variables interpolated. */
export async function config(session: Session, flags: ConfigFlags): Promise<void> {
  if (flags.schema) {
    session.print(`${JSON.stringify(manifestSchema(), undefined, 2)}\n`);
    return;
  }
  const isJson = parseFormat(session, flags.format) === "json";
  const manifest = readManifest(session, flags, await loadManifestFiles(session, flags));
  if (flags.quiet) return;
  if (flags.services || flags.images) {
    const services = manifest.services.filter(({ hook }) => !flags.services || hook === undefined);
    const names = services.map(({ name, template }) => (flags.services ? name : template.image));
    const lines = [...new Set(names)];
    session.print(
      isJson ? `${JSON.stringify(lines)}\n` : lines.map((line) => `${line}\n`).join(""),
    );
    return;
  }
  printManifest(session, manifest, isJson);
}

/** `skein lint`: warns about settings that are valid but probably unintended. */
export async function lint(
  session: Session,
  flags: ManifestFlags & { readonly strict?: boolean; readonly all?: boolean },
): Promise<void> {
  const options = await loadManifestFiles(session, flags);
  rejectKubernetesManifests(options.files);
  const linted = lintManifest(options, {
    withAdvice: flags.all === true,
  });
  if (linted.kind === "invalid") {
    throw new CliError("usage", linted.problems.map(formatProblem).join("\n"));
  }
  const { warnings } = linted;
  const target = { ...flags, project: toProjectArguments(undefined, flags) };
  const lines = formatNotices(warnings).map((line) => `${addTargetFlags(line, target)}\n`);
  show(session, warnings, () => lines.join(""));
  if (flags.strict && warnings.some(({ isAdvisory }) => !isAdvisory)) session.setExitCode(1);
}

/** `skein export [NAMESPACE]`: prints a namespace's desired state as a Compose file. */
export async function exportManifest(
  session: Session,
  requested: string | undefined,
  flags: { readonly format?: string },
): Promise<void> {
  const isJson = parseFormat(session, flags.format) === "json";
  await requireKnownSettings(session);
  const backup = await session.client.call("backup", { signal: session.signal });
  const { hasObjects, leftOut = [] } = backup;
  const services = backup.services.filter(
    ({ namespace, name }) => !leftOut.includes(`${namespace}/${name}`),
  );
  if (hasObjects)
    session.note(
      "notice: Kubernetes objects are left out. Export them with: kubectl get -o yaml\n",
    );
  const namespace =
    requested ?? session.namespace ?? inferNamespace(services, await session.project?.());
  const found = services.filter((service) => service.namespace === namespace);
  if (found.length === 0) {
    throw new CliError(
      "not_found",
      `There is no service in namespace "${namespace}", and only whole namespaces are exported. See: skein ls`,
    );
  }
  for (const key of leftOut.filter((each) => each.startsWith(`${namespace}/`)))
    session.note(`notice: ${key} is left out: the project went back to a release without it.\n`);
  const sorted = found.toSorted((a, b) => (a.name < b.name ? -1 : 1));
  printManifest(session, { namespace, services: sorted }, isJson);
  await warnWithoutQuorum(session);
}

function inferNamespace(
  services: readonly { readonly namespace: string }[],
  project: string | undefined,
): string {
  if (project !== undefined && services.some(({ namespace }) => namespace === project))
    return project;
  const [only, ...others] = [...new Set(services.map(({ namespace }) => namespace))].sort();
  if (only === undefined)
    throw new CliError(
      "not_found",
      "There are no services to export. Deploy some first, or select another cluster with --context.",
    );
  if (others.length > 0) {
    const names = [only, ...others].join(", ");
    throw new CliError(
      "usage",
      `There are several namespaces (${names}). Name one, for example: skein export ${only}`,
    );
  }
  return only;
}

function printManifest(session: Session, manifest: RenderedManifest, isJson: boolean): void {
  session.print(
    isJson
      ? `${JSON.stringify(renderManifest(manifest), undefined, 2)}\n`
      : renderManifestText(manifest),
    { verbatim: !isJson },
  );
}

function parseFormat(session: Session, format: string | undefined): "yaml" | "json" {
  if (format === undefined) return session.output === "json" ? "json" : "yaml";
  if (format === "yaml" || format === "json") return format;
  throw new CliError("usage", `Unknown manifest format "${format}". Use yaml or json`);
}
