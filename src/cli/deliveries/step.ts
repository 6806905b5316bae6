import { relative, resolve } from "node:path";
import { isLocalMount, type MountSpec, mountsOf } from "../../spec/index.ts";
import type { Session } from "../session.ts";
import type { SubmissionStep } from "../submission-step.ts";

/** Hands the cluster the files beside the manifest that its services mount. */
export const deliverFiles: SubmissionStep = async (session, manifest, options) => {
  const mounts = manifest.services.flatMap(({ template }) => mountsOf(template));
  const project = resolve(session.workingDirectory, options.files.projectPath ?? ".");
  if (options.files.files.some(({ text }) => /\$\{?PWD\b/.test(text))) {
    noteAbsolutePaths(session, mounts, project);
  }
  if (!mounts.some(isLocalMount)) return manifest;
  const { deliver } = await import("./deliver.ts");
  return { ...manifest, services: await deliver(session, manifest, { ...options, project }) };
};

/** `${PWD}/x` is how a Swarm stack names a shared disk, and a Compose file its own directory. */
function noteAbsolutePaths(session: Session, mounts: readonly MountSpec[], project: string): void {
  const here = session.environment["PWD"] ?? session.workingDirectory;
  for (const source of new Set(mounts.flatMap(({ source }) => source ?? []))) {
    if (!`${source}/`.startsWith(`${here}/`)) continue;
    const path = relative(project, resolve(session.workingDirectory, relative(here, source)));
    session.note(
      `notice: ${source} is an absolute path, so each machine mounts its own; to have it delivered from here, write \`./${path}\`\n`,
    );
  }
}
