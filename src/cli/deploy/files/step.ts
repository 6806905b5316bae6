import { resolve } from "node:path";
import { isLocalMount, mountsOf } from "../../../model/spec/index.ts";
import type { SubmissionStep } from "../submission-step.ts";

/** Hands the cluster the files beside the manifest that its services mount. */
export const deliverFiles: SubmissionStep = async (session, read, options) => {
  const manifest = await takePathsFromHere(session, read, options);
  const mounts = manifest.services.flatMap(({ template }) => mountsOf(template));
  if (!mounts.some(({ kind }) => kind === "bind")) return manifest;
  const project = resolve(session.workingDirectory, options.files.projectPath ?? ".");
  const { mistypedPaths } = await import("./mistyped-paths.ts");
  for (const line of mistypedPaths(mounts, project)) session.note(`${line}\n`);
  if (!mounts.some(isLocalMount)) return manifest;
  const { deliver } = await import("./deliver.ts");
  return { ...manifest, services: await deliver(session, manifest, { ...options, project }) };
};

const takePathsFromHere: SubmissionStep = async (session, manifest, { files }) => {
  const { client, signal, workingDirectory, note } = session;
  const here = files.environment["PWD"];
  const mounts = manifest.services.flatMap(({ template }) => mountsOf(template));
  if (!here || !mounts.some(({ source }) => source?.startsWith(here))) return manifest;
  const [{ withPathsFromHere }, views, nodes] = await Promise.all([
    import("./paths-from-here.ts"),
    client.call("listServices", { query: { namespace: manifest.namespace }, signal }),
    client.call("listNodes", { signal }),
  ]);
  const running = views.map(({ spec }) => spec);
  const isUpgraded = !nodes.some(({ version }) => version.startsWith("0.1."));
  const around = { files, workingDirectory, running, isUpgraded, note };
  return { ...manifest, services: withPathsFromHere(manifest, around) };
};
