// Notifies the user when a deploy changes nothing although an image tag now points to another
// image.

import type { Abortable, NodeId } from "../../lib/index.ts";
import {
  containersOf,
  isPinned,
  parseImageFingerprint,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import {
  type ClusterState,
  nodeName,
  type Observations,
  sameValue,
  serviceKeyOf,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";
import type { PinImage } from "./pin-images.ts";

/** Whether a container on this node was created from the image that the name refers to now. */
export type IsCreatedFrom = (
  containerId: string,
  image: string,
  options: Abortable,
) => Promise<boolean>;

type Context = {
  readonly facts: {
    readonly self: NodeId;
    readonly state: ClusterState;
    readonly observations: Observations;
  };
  readonly pin: PinImage;
  readonly isCreatedFrom: IsCreatedFrom;
  readonly signal: AbortSignal;
};

/**
 * Returns a notice for each unchanged service whose tag has moved on this node: a user who rebuilds
 * or pulls and deploys again expects the new image. `pinned` is `submitted` after digest pinning.
 */
export async function findMovedTagNotices(
  submitted: readonly ServiceSpec[],
  pinned: readonly ServiceSpec[],
  context: Context,
): Promise<string[]> {
  const { services } = context.facts.state;
  const notices = await Promise.all(
    submitted.map(async (spec, index): Promise<readonly string[]> => {
      const pinnedSpec = pinned[index];
      const before = services.get(serviceKeyOf(spec))?.spec;
      // The notice only explains why nothing changes.
      if (!pinnedSpec || !before || !sameValue(before.template, pinnedSpec.template)) return [];
      const found = containersOf(spec.template).map(async ({ name, template: { image } }) => {
        const own = containersOf(pinnedSpec.template).find((each) => each.name === name);
        return await describeMovedTag(
          image,
          { spec, container: name, pinnedImage: own?.template.image },
          context,
        );
      });
      return (await Promise.all(found)).filter((notice) => notice !== undefined);
    }),
  );
  return notices.flat();
}

async function describeMovedTag(
  image: string,
  subject: {
    readonly spec: ServiceSpec;
    readonly container: string;
    readonly pinnedImage: string | undefined;
  },
  context: Context,
): Promise<string | undefined> {
  const { pin, isCreatedFrom, signal, facts } = context;
  // An explicit digest is intentional, and a content-pinned image already follows its tag.
  if (isPinned(image) || parseImageFingerprint(subject.pinnedImage ?? "") !== undefined)
    return undefined;
  const containerId = findLocalContainer(subject, context);
  if (containerId === undefined || (await isCreatedFrom(containerId, image, { signal })))
    return undefined;
  const key = serviceKeyOf(subject.spec);
  const node = nodeName(facts.state, facts.self);
  if (image.startsWith("/")) {
    return `On ${node}, ${image} has changed since ${key} was started. To run the new version: skein restart ${key}`;
  }
  const prefix = `On ${node}, the tag ${image} points to a different image than ${key} runs. To run the new image`;
  if (subject.pinnedImage === undefined || !isPinned(subject.pinnedImage))
    return `${prefix}: skein restart ${key}`;
  const current = await pin(image, { namespace: subject.spec.namespace, isDryRun: true, signal });
  return current === undefined
    ? `${prefix}, give it a unique tag and use that in the Compose file.`
    : `${prefix}, use this reference in the Compose file: ${current}`;
}

/**
 * Returns a container of the service on this node. It represents all, which come from one rollout.
 */
function findLocalContainer(
  { spec, container }: { readonly spec: ServiceSpec; readonly container: string },
  { facts: { self, state, observations } }: Context,
): string | undefined {
  const key = serviceKeyOf(spec);
  const isOfService = (task: Task | undefined) =>
    task?.service === key && task.desired === "running";
  const idIn = ({ containers, containerId }: TaskStatus) =>
    containers === undefined
      ? containerId
      : containers.find(({ name }) => name === container)?.containerId;
  const own = observations.reports.get(self)?.tasks ?? [];
  return own
    .filter(({ taskId }) => isOfService(state.tasks.get(taskId)))
    .map(idIn)
    .find((id) => id !== undefined);
}
