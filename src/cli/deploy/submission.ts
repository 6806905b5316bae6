import type { Manifest, ServiceSpec } from "../../model/spec/index.ts";
import { buildsFor } from "../project/chosen-services.ts";
import { refuseOtherCluster } from "../session/contexts/right-cluster.ts";
import { fittedToDaemon } from "../session/first-daemons.ts";
import type { Session } from "../session/session.ts";
import { deliverFiles } from "./files/step.ts";
import { handOverLogins } from "./registries/hand-over.ts";
import { storeValues } from "./store-values.ts";
import type { SubmissionOptions, SubmissionStep } from "./submission-step.ts";

const buildImages: SubmissionStep = async (session, manifest, options) => {
  if (manifest.builds === undefined) return manifest;
  const { withBuiltImages } = await import("./images/built-images.ts");
  const builds = options.only ? buildsFor(manifest.builds, options.only) : manifest.builds;
  return await withBuiltImages(session, { ...manifest, builds }, options);
};

const bringLogins: SubmissionStep = async (
  session,
  manifest,
  { isDryRun, registryAuth = true },
) => {
  if (registryAuth && !isDryRun) await handOverLogins(session, manifest);
  return manifest;
};

/** Not before the files are delivered: what becomes of a folder depends on all that mount it. */
const leaveOthersOut: SubmissionStep = async (_session, manifest, { only }) => ({
  ...manifest,
  services: manifest.services.filter(
    ({ name }) => only?.some((each) => each.name === name) ?? true,
  ),
});

const steps: readonly SubmissionStep[] = [
  buildImages,
  deliverFiles,
  leaveOthersOut,
  storeValues,
  bringLogins,
];

/** Hands the cluster what only this machine has, and gives the services that name it. */
export async function servicesToSubmit(
  session: Session,
  read: Manifest,
  options: SubmissionOptions,
): Promise<ServiceSpec[]> {
  await refuseOtherCluster(session, read.context);
  let manifest = read;
  for (const step of steps) manifest = await step(session, manifest, options);
  return await fittedToDaemon(session, manifest.services);
}
