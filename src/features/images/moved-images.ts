import type { Abortable, NodeId } from "../../lib/index.ts";
import {
  containersOf,
  fingerprintIn,
  isPinned,
  type ServiceSpec,
  sameTemplate,
} from "../../model/spec/index.ts";
import {
  type ClusterState,
  keyOf,
  type Observations,
  type Task,
  type TaskStatus,
} from "../../model/state/index.ts";
import type { PinImage } from "./pin-images.ts";

/** Whether a container of this node was made of what the name of an image stands for now. */
export type IsMadeOf = (containerId: string, image: string, options: Abortable) => Promise<boolean>;

type Context = {
  readonly facts: {
    readonly self: NodeId;
    readonly state: ClusterState;
    readonly observations: Observations;
  };
  readonly pin: PinImage;
  readonly isMadeOf: IsMadeOf;
  readonly signal: AbortSignal;
};

/**
 * Says of services that stay as they are where the name of an image stands for another one on this
 * node by now: whoever has built or pulled it and submits the file again wants to see it run.
 * `pinned` are the services that were submitted, as they are kept.
 */
export async function noticeMovedImages(
  submitted: readonly ServiceSpec[],
  pinned: readonly ServiceSpec[],
  context: Context,
): Promise<string[]> {
  const { services } = context.facts.state;
  const notices = await Promise.all(
    submitted.map(async (spec, index): Promise<readonly string[]> => {
      const kept = pinned[index];
      const before = services.get(keyOf(spec))?.spec;
      // Told is only why nothing changes.
      if (!kept || !before || !sameTemplate(before.template, kept.template)) return [];
      const found = containersOf(spec.template).map(async ({ name, template: { image } }) => {
        const own = containersOf(kept.template).find((each) => each.name === name);
        return await noticeOf(image, { spec, container: name, kept: own?.template.image }, context);
      });
      return (await Promise.all(found)).filter((notice) => notice !== undefined);
    }),
  );
  return notices.flat();
}

async function noticeOf(
  image: string,
  of: {
    readonly spec: ServiceSpec;
    readonly container: string;
    readonly kept: string | undefined;
  },
  context: Context,
): Promise<string | undefined> {
  const { pin, isMadeOf, signal, facts } = context;
  // Who names a digest means just that, and what is known by content has followed its tag.
  if (isPinned(image) || fingerprintIn(of.kept ?? "") !== undefined) return undefined;
  const containerId = containerOf(of, context);
  if (containerId === undefined || (await isMadeOf(containerId, image, { signal })))
    return undefined;
  const key = keyOf(of.spec);
  const node = facts.state.nodes.get(facts.self)?.name ?? facts.self;
  if (image.startsWith("/")) {
    return `On ${node} ${image} has changed since ${key} was started. To run it as it is now: skein restart ${key}`;
  }
  const what = `On ${node} the tag ${image} stands for another image than the one that ${key} runs. To run that one`;
  if (of.kept === undefined || !isPinned(of.kept)) return `${what}: skein restart ${key}`;
  const now = await pin(image, { namespace: of.spec.namespace, isDryRun: true, signal });
  return now === undefined
    ? `${what}, give it a tag of its own and name that in the file.`
    : `${what}, name it in the file: ${now}`;
}

/** One of this node's. It tells for all: they were made within one roll-out. */
function containerOf(
  { spec, container }: { readonly spec: ServiceSpec; readonly container: string },
  { facts: { self, state, observations } }: Context,
): string | undefined {
  const key = keyOf(spec);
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
