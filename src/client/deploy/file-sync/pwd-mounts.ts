// Rewrites `${PWD}/x` mount sources as relative paths, so that they are synced.

import { existsSync, realpathSync, statSync } from "node:fs";
import { join, relative, resolve } from "node:path";
import { type ParseManifestOptions, parseManifest } from "../../../compose/parse-manifest.ts";
import { relativeWithin } from "../../../features/file-sync/index.ts";
import {
  bindSourceOf,
  type Manifest,
  type MountSpec,
  mountsOf,
  normalizeLocalPath,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import { mapMounts } from "../../../model/spec/pod.ts";

type Options = {
  readonly files: ParseManifestOptions;
  readonly workingDirectory: string;
  /** The namespace's deployed services. */
  readonly running: readonly ServiceSpec[];
  /** Their host paths that stand for relative paths. */
  readonly inPlace?: readonly string[] | undefined;
  readonly note: (text: string) => void;
};

/**
 * Replaces `${PWD}/x` with `./x`. A literal absolute path always remains a host path on the nodes,
 * which is how users opt out of file sync.
 */
export function relativizePwdMounts({ services }: Manifest, options: Options): ServiceSpec[] {
  const { files, workingDirectory, note } = options;
  const pwd = files.environment["PWD"] ?? "";
  // If `PWD` is set to another directory, it refers to a path on the nodes.
  if (!existsSync(pwd) || realpathSync(pwd) !== realpathSync(workingDirectory))
    return [...services];
  // Parsing with another spelling of the same directory reveals where the variable is used.
  const marked = parseManifest({
    ...files,
    environment: { ...files.environment, PWD: `${pwd}/.` },
  });
  const mounts = allMounts(marked.kind === "valid" ? marked.manifest.services : []);
  const relativeToPwd = ({ kind, source = "" }: MountSpec) =>
    kind === "bind" ? relativeWithin(`${pwd}/.`, source) : undefined;
  const hostMounts = mounts.filter(
    (mount) => relativeToPwd(mount) === undefined || needsHostPath(mount),
  );
  const deployed = allMounts(options.running).filter(
    ({ source = "" }) =>
      !options.inPlace?.some((path) => relativeWithin(path, source) !== undefined),
  );
  const hostPaths = [...hostMounts, ...deployed]
    .flatMap((mount) => bindSourceOf(mount) ?? [])
    .flatMap((path) => (path.startsWith("/") ? resolve(path) : []));
  const project = resolve(workingDirectory, files.projectPath ?? ".");
  const local = new Map<string, string>();
  for (const rest of new Set(mounts.flatMap((mount) => relativeToPwd(mount) ?? []))) {
    const source = resolve(join(pwd, rest));
    const path = normalizeLocalPath("", relative(project, join(workingDirectory, rest)));
    const shared = hostPaths.find((each) => sharesFiles(source, each, pwd));
    if (shared === undefined) local.set(source, path);
    else {
      note(
        `notice: ${source} is mounted from each node, because a service uses ${shared} there; to sync it from here, write \`${path}\`\n`,
      );
    }
  }
  const rewrite = (mount: MountSpec): MountSpec => {
    const source = mount.source?.startsWith("/") ? local.get(resolve(mount.source)) : undefined;
    return source === undefined ? mount : { ...mount, source };
  };
  return services.map((spec) => mapMounts(spec, (own) => own.map(rewrite)));
}

function allMounts(services: readonly ServiceSpec[]): readonly MountSpec[] {
  return services.flatMap(({ template }) => mountsOf(template));
}

/**
 * Whether a copy cannot replace the host path. A container that mounts a path at itself passes it
 * to the engine.
 */
function needsHostPath({ source = "", target, propagation }: MountSpec): boolean {
  const stats = existsSync(source) ? statSync(source) : undefined;
  const isSpecial = stats !== undefined && !stats.isFile() && !stats.isDirectory();
  return (
    isSpecial || source === target || source.includes("{{") || !!propagation?.endsWith("shared")
  );
}

/** Ignores paths above the project, such as the `/` that a monitoring agent mounts. */
function sharesFiles(source: string, other: string, pwd: string): boolean {
  const contains = (outer: string, inner: string) => relativeWithin(outer, inner) !== undefined;
  return contains(source, other) || (contains(other, source) && contains(pwd, other));
}
