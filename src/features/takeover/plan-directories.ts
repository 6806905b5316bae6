/**
 * Decides for each relative mount source whether it is used in place or synced.
 * See docs/design/storage.md#taking-over-from-compose.
 */
import { ApiError } from "../../api/contract/index.ts";
import type {
  TakeoverPath,
  TakeoverPlan,
  TakeoverSteps,
} from "../../api/contract/storage/takeover.ts";
import {
  dataPaths,
  hostPathOf,
  mountsOf,
  runsPerNode,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import {
  findLocation,
  findUnmetConstraint,
  locationNodeName,
  namedStorageWithoutClaims,
  slotCount,
  storageOf,
  storageWithoutClaims,
} from "../../model/state/index.ts";
import { pathAliases } from "../../model/state/volumes/path-aliases.ts";
import { ancestorsOf, isWithin, joinSubpath, relativeWithin } from "../file-sync/paths.ts";
import {
  findComposeContainers,
  findStorage,
  type SurveyedNode,
  type TakeoverProject,
} from "./project.ts";

type Directories = Pick<TakeoverPlan, "directories" | "warnings"> &
  Pick<TakeoverSteps, "adoptions" | "aliases">;
type Alias = { readonly path: string; readonly source: string };

/** Nested paths must see each other's writes, so they are decided together. */
type Group = {
  readonly root: TakeoverPath;
  readonly members: readonly TakeoverPath[];
  readonly written: readonly TakeoverPath[];
  readonly users: readonly ServiceSpec[];
  readonly choice: TakeoverPath["choice"];
};

export function planDirectories(project: TakeoverProject): Directories {
  const aliases = pathAliases(project.state, project.namespace);
  const parts: Partial<Directories>[] = [];
  const undecided: TakeoverPath[] = [];
  for (const local of project.paths) {
    const alias = aliases.find(({ path }) => isWithin(path, local.path));
    const kept = alias && keepRecorded(project, local, alias);
    if (kept) parts.push(kept);
    else undecided.push(local);
  }
  const recorded = parts.flatMap(({ directories = [] }) => directories);
  for (const group of groupNested(project, undecided)) {
    const part = planGroup(project, group);
    const inner = recorded.find(({ path }) => isWithin(group.root.path, path));
    parts.push(part);
    if (inner && part.directories === undefined)
      parts.push({
        warnings: [
          `${group.root.path} is synced, so it does not show what is written to ${inner.path}`,
        ],
      });
  }
  return {
    directories: parts.flatMap(({ directories = [] }) => directories),
    adoptions: parts.flatMap(({ adoptions = [] }) => adoptions),
    aliases: parts.flatMap((part) => part.aliases ?? []),
    warnings: parts.flatMap(({ warnings = [] }) => warnings),
  };
}

/** Undefined if the path is to be decided again: on request, or after its data was abandoned. */
function keepRecorded(
  project: TakeoverProject,
  local: TakeoverPath,
  alias: Alias,
): Partial<Directories> | undefined {
  const { state, hosts, clientHost, deployed } = project;
  const { path, choice } = local;
  const source = joinSubpath(alias.source, relativeWithin(alias.path, path) ?? "");
  const [location] = storageOf(state).get(alias.source)?.locations ?? [];
  const node = location && locationNodeName(state, location);
  const isLocal = source === local.source && clientHost?.node.name === node;
  const user = deployed.find((spec) => mountsHostPath(spec, alias.source));
  if (choice === "sync" || (choice === "in-place" && !isLocal)) {
    if (user !== undefined) throw inUseError(path, source, user);
    if (
      path === alias.path ||
      project.paths.some((each) => each.path === alias.path && each.choice)
    )
      return undefined;
    throw new ApiError(
      "conflict",
      `${path} is part of ${alias.path}, which is used in place. Pass the same --sync or --in-place choice for both paths.`,
    );
  }
  if (node === undefined && user === undefined) return undefined;
  const directories = [{ path, source, node, isLocal }];
  if (node === undefined || storageOf(state).get(source)?.locations.length) return { directories };
  // Creating a subdirectory must not recreate a parent that has disappeared.
  const host = hosts.find((each) => each.node.name === node);
  const mayCreate = !location?.lost && findStorage(host, alias.source) !== undefined;
  return { directories, adoptions: [{ name: source, node, mayCreate }] };
}

function groupNested({ services }: TakeoverProject, paths: readonly TakeoverPath[]): Group[] {
  const outermostFirst = paths.toSorted((a, b) => a.source.length - b.source.length);
  const rootOf = (local: TakeoverPath) =>
    outermostFirst.find(({ source }) => isWithin(source, local.source)) ?? local;
  const mounts = services.flatMap(({ template }) => mountsOf(template));
  return [...Map.groupBy(outermostFirst, rootOf)].map(([root, members]) => ({
    root,
    members,
    written: members.filter(({ path }) =>
      mounts.some(({ source, readOnly }) => source === path && !readOnly),
    ),
    users: services.filter(({ template }) =>
      mountsOf(template).some(({ source }) => members.some(({ path }) => path === source)),
    ),
    choice: members.find(({ choice }) => choice)?.choice,
  }));
}

function planGroup(project: TakeoverProject, group: Group): Partial<Directories> {
  const { root, members, written, choice } = group;
  const { clientHost, origin, state } = project;
  if (!group.users.some((spec) => project.chosen.includes(spec))) {
    // Nothing is decided yet. But file sync reads the paths of all services, and must not fail on these.
    const large = members.filter(({ canSync }) => !canSync);
    return { directories: large.map(({ path, source }) => ({ path, source, isLocal: true })) };
  }
  if (choice === "in-place") return useOnRequest(project, group);
  if (choice === "sync" || findSyncedVolume(project, group))
    return changeAliases(project, group, []);

  const isWritable = written.some(({ content }) => content !== "file");
  const mustStay =
    members.some(({ canSync }) => !canSync) && (written.length > 0 || project.isFromCompose);
  if (!isWritable && !mustStay) return {};
  const composeSource = findComposeSource(project, group);
  if (origin && composeSource) return useInPlace(project, group, origin, composeSource);

  const isData = root.content === "untracked";
  if (origin && origin !== clientHost && isData && project.deployed.length === 0) {
    throw new ApiError(
      "conflict",
      `Compose ran this project on ${origin.node.name}, and it is not known where ${root.path} is there. Deploy from the project's folder on ${origin.node.name}, or pass --sync ${root.path} to start with the files from here.`,
    );
  }
  if (clientHost === undefined) return {};
  const sharers = [...state.services.values()].filter(({ spec }) =>
    mountsHostPath(spec, root.source),
  );
  const duplicate = storageOf(state)
    .get(root.source)
    ?.aliases?.find(
      ({ namespace, path }) =>
        path === root.path &&
        isWithin(".", path) &&
        sharers.some(({ spec }) => spec.namespace === namespace),
    );
  // One project in two namespaces, such as staging and production, must not share a database.
  const obstacle = duplicate
    ? `namespace ${duplicate.namespace} uses it in place`
    : findObstacle(project, group, clientHost, root.source);
  const isNeeded = mustStay || sharers.length > 0 || (isData && project.isFromCompose);
  if (obstacle !== undefined)
    return isNeeded ? { warnings: [`${root.path} is copied, not used in place: ${obstacle}`] } : {};
  const suitsInPlace = isData && group.users.every(hasOneTask) && !clientHost.remapsUsers;
  // In place, the folders would bind all members of a store to this node. Files there never move.
  const hasFiles = findStorage(clientHost, root.source)?.isEmpty === false;
  const isSpread = root.isMemberData === true && !hasFiles && state.nodes.size > 1;
  return isNeeded || (suitsInPlace && !isSpread)
    ? useInPlace(project, group, clientHost, root.source)
    : {};
}

function useOnRequest(project: TakeoverProject, group: Group): Partial<Directories> {
  const { clientHost, deployed } = project;
  const { path, source } = group.root;
  if (clientHost === undefined) {
    throw new ApiError(
      "conflict",
      `${path} cannot be used in place from here. Deploy on a node that has a container engine, through its local socket.`,
    );
  }
  const volume = findSyncedVolume(project, group);
  const user = deployed.find(({ template }) =>
    mountsOf(template).some((each) => volume !== undefined && each.source === volume),
  );
  if (user !== undefined) throw inUseError(path, `the volume ${volume}`, user);
  return useInPlace(project, group, clientHost, source);
}

function useInPlace(
  project: TakeoverProject,
  group: Group,
  host: SurveyedNode,
  rootSource: string,
): Partial<Directories> {
  const { root, members } = group;
  const node = host.node.name;
  const obstacle = findObstacle(project, group, host, rootSource);
  if (obstacle !== undefined) {
    throw new ApiError(
      "conflict",
      `${root.path} cannot be used in place on ${node}: ${obstacle}. Change that, or pass --sync ${root.path} to deploy a copy.`,
    );
  }
  const directories = members.map((local) => {
    const source = joinSubpath(rootSource, relativeWithin(root.source, local.source) ?? "");
    return {
      path: local.path,
      source,
      node,
      isLocal: host === project.clientHost && source === local.source,
    };
  });
  const adoptions = directories
    .filter(({ source }) => {
      const { locations = [], isSingle } = storageOf(project.state).get(source) ?? {};
      // Adopting a lost directory would accept whatever is there now.
      return locations.length === 0 || !(isSingle || locations.some(({ lost }) => lost));
    })
    .map(({ source }) => ({ name: source, node, mayCreate: true }));
  return { directories, adoptions, ...changeAliases(project, group, directories) };
}

function changeAliases(project: TakeoverProject, { members }: Group, desired: readonly Alias[]) {
  const recorded = pathAliases(project.state, project.namespace);
  const aliases = members
    .map(({ path }) => ({
      path,
      from: recorded.find((each) => each.path === path)?.source,
      name: desired.find((each) => each.path === path)?.source,
    }))
    .filter(({ from, name }) => from !== name);
  return { aliases };
}

/** Why the users of a directory cannot be bound to a node, as a clause. */
function findObstacle(
  project: TakeoverProject,
  { users }: Group,
  host: SurveyedNode,
  source: string,
): string | undefined {
  const { state, hosts } = project;
  const { node } = host;
  if (node.eligibility !== "active") return `${node.name} is drained`;
  if (dataPaths([{ kind: "bind", source, target: "/", readOnly: false }]).length === 0)
    return `${source} is a system directory`;
  const other = storageOf(state)
    .get(source)
    ?.locations.find(({ nodeId }) => nodeId !== node.id);
  if (other !== undefined) return `the cluster has ${source} on ${locationNodeName(state, other)}`;
  const global = users.find(({ mode }) => runsPerNode(mode));
  if (global !== undefined) return `${global.name} runs on every node`;
  for (const spec of withSharers(project, users)) {
    if (findUnmetConstraint(spec, host))
      return `the placement constraints of ${spec.name} exclude ${node.name}`;
    for (const mount of storageWithoutClaims(state, spec, spec.template, 1).filter(
      ({ isShared }) => !isShared,
    )) {
      const location = findLocation(state, mount);
      const holders = hosts.filter((each) => findStorage(each, mount.name)?.isEmpty === false);
      const probed =
        holders.includes(host) || host === project.origin ? undefined : holders[0]?.node.name;
      const where = location ? locationNodeName(state, location) : probed;
      if (where !== undefined && where !== node.name)
        return `${spec.name} has other data on ${where}`;
    }
  }
  return undefined;
}

/** These services, and all that shared storage ties to them. */
function withSharers(
  { services }: TakeoverProject,
  users: readonly ServiceSpec[],
): ReadonlySet<ServiceSpec> {
  const namesOf = (spec: ServiceSpec) =>
    new Set(
      namedStorageWithoutClaims(spec, spec.template, 1).flatMap(({ name, isShared }) =>
        isShared ? [] : name,
      ),
    );
  const tied = new Set(users);
  for (const spec of tied) {
    const names = namesOf(spec);
    for (const other of services)
      if (!runsPerNode(other.mode) && !names.isDisjointFrom(namesOf(other))) tied.add(other);
  }
  return tied;
}

/** The host path that a Compose container has mounted for the group's root. */
function findComposeSource(
  { origin }: TakeoverProject,
  { root, users }: Group,
): string | undefined {
  // The file may have changed since Compose created the container.
  const ending = `${root.path}/`.replace(/^(?:(?:\.\.?|~)\/)+/, "/");
  return users
    .flatMap((spec) => findComposeContainers(spec, origin))
    .flatMap(({ part, mounts }) =>
      mounts.filter(({ target }) =>
        part.template.mounts.some((each) => each.source === root.path && each.target === target),
      ),
    )
    .map(({ source }) => source)
    .find((source) => source.startsWith("/") && `${source}/`.endsWith(ending));
}

function findSyncedVolume(
  { state, deployed, syncedVolumeOf }: TakeoverProject,
  { root, members }: Group,
) {
  const mounted = deployed
    .flatMap(({ template }) => mountsOf(template))
    .find(
      ({ kind, delivery }) => kind === "volume" && delivery && isWithin(root.path, delivery.path),
    );
  return (
    mounted?.source ??
    members
      .flatMap(({ path }) => [path, ...ancestorsOf(path).slice(1)])
      .map(syncedVolumeOf)
      .find((name) => storageOf(state).has(name))
  );
}

function hasOneTask(spec: ServiceSpec): boolean {
  return slotCount(spec) === 1 && spec.update.strategy === undefined;
}

function mountsHostPath({ template }: ServiceSpec, source: string): boolean {
  return mountsOf(template).some((mount) => isWithin(source, hostPathOf(mount) ?? ""));
}

function inUseError(path: string, storage: string, { namespace, name }: ServiceSpec): ApiError {
  return new ApiError(
    "conflict",
    `${path} maps to ${storage}, which ${namespace}/${name} uses. To change that, remove the service first and copy its data here.`,
  );
}
