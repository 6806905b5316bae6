// Identifies the Docker Compose project that a deploy takes over, and the node where it ran.

import { ApiError } from "../../api/contract/index.ts";
import type { TakeoverRequest } from "../../api/contract/storage/takeover.ts";
import { isTakenOver } from "../../model/spec/compose-origin.ts";
import { containersOf, type ServiceSpec } from "../../model/spec/index.ts";
import {
  type ClusterNode,
  type ClusterState,
  type NodeReport,
  serviceKeyOf,
  storageOf,
} from "../../model/state/index.ts";
import type { Inventory } from "./inventory.ts";

/** A node that has a container engine and has responded. */
export type SurveyedNode = Inventory & {
  readonly node: ClusterNode;
  readonly report: NodeReport | undefined;
};

/** The input of the planner. */
export type TakeoverSurvey = TakeoverRequest & {
  readonly namespace: string;
  readonly state: ClusterState;
  readonly hosts: readonly SurveyedNode[];
  /** Where the client runs, if it uses the local socket of a node. */
  readonly clientHost: SurveyedNode | undefined;
  /** The volume that file sync uses for a relative path. */
  readonly syncedVolumeOf: (path: string) => string;
};

export type TakeoverProject = TakeoverSurvey & {
  /** The services to deploy. */
  readonly chosen: readonly ServiceSpec[];
  /** The chosen services that are new to the cluster. Only they adopt anything from Compose. */
  readonly added: readonly ServiceSpec[];
  /** The services that the namespace has now. */
  readonly deployed: readonly ServiceSpec[];
  /** Where Compose runs or ran the project. */
  readonly origin: SurveyedNode | undefined;
};

/** @throws ApiError `conflict` if it is not clear which node has the project. */
export function identifyProject(survey: TakeoverSurvey): TakeoverProject {
  const { state, namespace, services, only, hosts } = survey;
  const chosen = services.filter(({ name }) => only?.includes(name) ?? true);
  const added = chosen.filter((spec) => !state.services.has(serviceKeyOf(spec)));
  const deployed = [...state.services.values()]
    .map(({ spec }) => spec)
    .filter((spec) => spec.namespace === namespace);
  const origin = findOrigin(survey, added.length > 0);
  const isFromCompose =
    survey.isFromCompose ||
    origin !== undefined ||
    hosts.some(({ composeVolumes }) => composeVolumes.length > 0) ||
    deployed.some(isTakenOver) ||
    storageOf(state)
      .values()
      .some((each) => each.isFromCompose && each.namespace === namespace);
  return { ...survey, chosen, added, deployed, origin, isFromCompose };
}

/** Running containers are better evidence than stopped ones, and those better than volumes. */
function findOrigin(
  { hosts, clientHost, services, namespace }: TakeoverSurvey,
  mustDecide: boolean,
) {
  const containersOn = (host: SurveyedNode) =>
    services.flatMap((spec) => findComposeContainers(spec, host));
  const running = hosts.filter((host) => containersOn(host).some(({ isRunning }) => isRunning));
  const withContainers =
    running.length > 0 ? running : hosts.filter((host) => containersOn(host).length > 0);
  const withVolumes = hosts.filter(({ composeVolumes }) => composeVolumes.length > 0);
  // An unrelated project on another node may have the same name.
  if (
    clientHost &&
    (withContainers.includes(clientHost) ||
      (running.length === 0 && withVolumes.includes(clientHost)))
  )
    return clientHost;
  // The scheduler reports copies of a volume on several nodes.
  if (withContainers.length === 0) return withVolumes.length === 1 ? withVolumes[0] : undefined;
  // Daemons that share an engine report the same containers.
  const engines = new Set(withContainers.map((host) => containersOn(host)[0]?.id));
  if (engines.size === 1 || !mustDecide) return withContainers[0];
  const nodes = withContainers.map(({ node }) => node.name).join(", ");
  throw new ApiError(
    "conflict",
    `Compose has a project ${namespace} on each of ${nodes}. Deploy from the node whose data you want, or give this project another name.`,
  );
}

/** The Compose containers that a service replaces, each with its own part of the service. */
export function findComposeContainers(spec: ServiceSpec, host: SurveyedNode | undefined) {
  return containersOf(spec.template).flatMap((part) =>
    (host?.containers ?? [])
      .filter(
        ({ compose }) =>
          compose?.project === spec.namespace && compose.service === (part.name || spec.name),
      )
      .map((container) => ({ ...container, part })),
  );
}

export function findStorage(host: SurveyedNode | undefined, name: string) {
  return host?.storage.find((each) => each.name === name);
}
