import type { ImageFacts } from "../../../agent/runtime/image-store.ts";
import {
  type BuildSpec,
  builtImageName,
  containersOf,
  type Manifest,
  neverPulls,
  pinnedByContent,
  refreshAfterMs,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import type { Session } from "../../session/session.ts";
import type { SubmissionOptions } from "../submission-step.ts";
import { Builder } from "./builder.ts";
import { deliverImage } from "./deliver-image.ts";
import { findLocalImage } from "./docker-command.ts";

/** Builds what has to be built, hands it to the cluster, and names it by its content. */
export async function withBuiltImages(
  session: Session,
  manifest: Manifest,
  options: SubmissionOptions,
): Promise<Manifest> {
  const builder = new Builder(session, manifest, options.files);
  const pins = new Map<string, string>();
  // Services that name one image run one image, as in Compose.
  for (const [image, [build]] of Map.groupBy(manifest.builds ?? [], (each) => each.image)) {
    if (build === undefined) continue;
    const { local, isDue } = await judge(session, { manifest, build }, options);
    if (isDue && options.isDryRun)
      session.note(
        `${build.service}: ${image} would be built. What that changes is shown only after: skein build\n`,
      );
    const facts = isDue && !options.isDryRun ? await builder.build(build) : local;
    if (facts === undefined) continue;
    pins.set(image, pinnedByContent(image, facts.fingerprint));
    if (options.isDryRun) continue;
    const notices = await deliverImage(session, image, {
      ...facts,
      isBuilt: isDue || isUnnamed(manifest, build),
    });
    if (build.keys.platforms.length === 1) continue;
    for (const notice of notices) session.note(`warning: ${notice}\n`);
  }
  return { ...manifest, services: manifest.services.map((spec) => withPins(spec, pins)) };
}

/** Whether it is to be built; `local` is this machine's image, unless a registry's goes before it. */
async function judge(
  session: Session,
  { manifest, build }: { readonly manifest: Manifest; readonly build: BuildSpec },
  options: SubmissionOptions,
): Promise<{ readonly local: ImageFacts | undefined; readonly isDue: boolean }> {
  const { client, signal } = session;
  const { image, keys } = build;
  const containers = manifest.services.flatMap(({ name: service, template }) =>
    containersOf(template).filter(({ name }) => (name || service) === build.service),
  );
  const written = containers[0]?.template.pullPolicy;
  const policy = neverPulls(written) ? written : (options.pull ?? written);
  const found = await findLocalImage(session, image).catch((error: unknown) => {
    // Who builds nothing needs no engine.
    if (options.build !== false && !options.isDryRun) throw error;
    return undefined;
  });
  const local = found && isFor(keys.platforms, found) ? found : undefined;
  if (options.build ?? policy === "build") return { local, isDue: true };
  const mayPull = !neverPulls(policy) && !isUnnamed(manifest, build);
  if (mayPull && (local === undefined || refreshAfterMs(policy) !== undefined)) {
    const query = { image, namespace: manifest.namespace };
    const { isServed } = await client.call("isImageServed", { query, signal });
    if (isServed) return { local: undefined, isDue: false };
  }
  return { local, isDue: local === undefined && options.build !== false };
}

function isFor(platforms: readonly string[], { platform }: ImageFacts): boolean {
  return (
    platforms.length === 0 ||
    platforms.some((each) => !each.includes("/") || `${each}/`.startsWith(`${platform}/`))
  );
}

/** Such an image is the project's own: whatever a registry has under its name is somebody else's. */
function isUnnamed({ namespace }: Manifest, { service, image }: BuildSpec): boolean {
  return image === builtImageName(namespace, service);
}

function withPins(spec: ServiceSpec, pins: ReadonlyMap<string, string>): ServiceSpec {
  const pinned = <Container extends { readonly image: string }>(container: Container) => ({
    ...container,
    image: pins.get(container.image) ?? container.image,
  });
  const { pod } = spec.template;
  return {
    ...spec,
    template: {
      ...pinned(spec.template),
      ...(pod && { pod: { ...pod, others: pod.others.map(pinned) } }),
    },
  };
}
