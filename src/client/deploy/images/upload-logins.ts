// Gives the cluster those of the user's Docker logins that it needs.

import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { messageOf } from "../../../lib/index.ts";
import {
  loginName,
  type RegistryLogin,
  registryOf,
} from "../../../model/spec/images/registry-login.ts";
import {
  containerImages,
  containersOf,
  type Manifest,
  neverPulls,
  parseImageFingerprint,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import { findDockerLogin } from "./docker-logins.ts";
import { storeLogin } from "./store-login.ts";

type Project = Pick<Manifest, "namespace" | "services">;
type Candidate = { readonly registry: string; readonly login: RegistryLogin };

/**
 * Stores a login only if the cluster cannot pull an image without it, and can with it. Failures are
 * warnings, since a node may have the image.
 */
export async function uploadRegistryLogins(
  context: DeployContext,
  project: Project,
): Promise<void> {
  for (const registry of new Set(listPulledImages(project.services).map(registryOf))) {
    try {
      const login = await findDockerLogin(context, registry);
      if (login === undefined) continue;
      await uploadIfNeeded(context, project, { registry, login });
    } catch (error) {
      context.signal.throwIfAborted();
      context.note(
        `warning: cannot send the credentials for ${registry} to the cluster: ${messageOf(error)}\nIf pulls fail, store them with: skein registry login ${registry}\n`,
      );
    }
  }
}

async function uploadIfNeeded(context: DeployContext, project: Project, candidate: Candidate) {
  const { namespace, services } = project;
  const { registry, login } = candidate;
  const images = listPulledImages(services).filter((image) => registryOf(image) === registry);
  const served = await Promise.all(images.map((image) => isServed(context, namespace, image)));
  const missing = images.filter((_, index) => !served[index]);
  if (!(await canPullAny(context, candidate, missing))) return;
  await checkReplacement(context, project, candidate);
  const { isNew } = await storeLogin(context, loginName(registry, namespace), login, {
    goesWithUsers: true,
  });
  if (isNew)
    context.note(
      `Your credentials for ${registry} are stored encrypted while services of ${namespace} use them.\nTo renew them without a deploy: skein registry login ${registry} -n ${namespace}\n`,
    );
}

/** @throws Error if the namespace's login can pull one of its images that the candidate cannot */
async function checkReplacement(context: DeployContext, project: Project, candidate: Candidate) {
  const { client, signal } = context;
  const { namespace, services } = project;
  const { registry } = candidate;
  const stored = await client.call("listValues", { query: { kind: "login" }, signal });
  if (!stored.some(({ name }) => name === loginName(registry, namespace))) return;
  const deployed = await client.call("listServices", { query: { namespace }, signal });
  const staying = deployed.filter(({ name }) => !services.some((each) => each.name === name));
  for (const image of listPulledImages([...services, ...staying.map(({ spec }) => spec)])) {
    if (registryOf(image) !== registry || !(await isServed(context, namespace, image))) continue;
    if (!(await canPullAny(context, candidate, [image])))
      throw new Error(`they cannot pull ${image}, so the stored ones stay.`);
  }
}

/** Whether the registry serves an image to the cluster, with a stored login or without one. */
async function isServed({ client, signal }: DeployContext, namespace: string, image: string) {
  return (await client.call("isImageServed", { query: { image, namespace }, signal })).isServed;
}

/** @throws Error if the registry rejects the login or cannot be asked */
async function canPullAny(
  { client, signal }: DeployContext,
  candidate: Candidate,
  images: readonly string[],
): Promise<boolean> {
  for (const image of images) {
    const check = await client.call("checkLogin", { body: { ...candidate, image }, signal });
    if (check.verdict === "refused") throw new Error(`the registry rejects them: ${check.reason}`);
    if (check.verdict === "unknown") throw new Error(`they cannot be tested: ${check.reason}`);
    if (check.isServed !== false) return true;
  }
  return false;
}

function listPulledImages(services: readonly ServiceSpec[]): readonly string[] {
  const pulled = services
    .flatMap(({ template }) => containersOf(template))
    .flatMap(({ template }) => (neverPulls(template.pullPolicy) ? [] : containerImages(template)))
    .filter((image) => !image.startsWith("/") && parseImageFingerprint(image) === undefined);
  return [...new Set(pulled)];
}
