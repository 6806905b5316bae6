import type { Manifest, ServiceSpec } from "../spec/index.ts";
import { deliverFiles } from "./deliveries/step.ts";
import { fittedToDaemon } from "./first-daemons.ts";
import { handOverLogins } from "./registries/hand-over.ts";
import type { Session } from "./session.ts";
import { storeValues } from "./store-values.ts";
import type { SubmissionOptions, SubmissionStep } from "./submission-step.ts";

const buildImages: SubmissionStep = async (session, manifest, options) => {
  if (manifest.builds === undefined) return manifest;
  const { withBuiltImages } = await import("./images/built-images.ts");
  return await withBuiltImages(session, manifest, options);
};

const bringLogins: SubmissionStep = async (
  session,
  manifest,
  { isDryRun, registryAuth = true },
) => {
  if (registryAuth && !isDryRun) await handOverLogins(session, manifest);
  return manifest;
};

const steps: readonly SubmissionStep[] = [buildImages, deliverFiles, storeValues, bringLogins];

/** Hands the cluster what only this machine has, and gives the services that name it. */
export async function servicesToSubmit(
  session: Session,
  read: Manifest,
  options: SubmissionOptions,
): Promise<ServiceSpec[]> {
  let manifest = read;
  for (const step of steps) manifest = await step(session, manifest, options);
  return await fittedToDaemon(session, manifest.services);
}
