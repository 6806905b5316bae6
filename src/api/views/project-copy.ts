// Computes the services of a project's copy, which must share neither data nor traffic with it.

import {
  containersOf,
  type MountSpec,
  mountsOf,
  type ServiceSpec,
} from "../../model/spec/index.ts";
import { withoutPublicPorts } from "../../model/spec/network/public-ports.ts";
import { mapMounts } from "../../model/spec/pod.ts";
import { runsOncePerRevision } from "../../model/spec/service-queries.ts";
import {
  type ClusterState,
  namedStorageWithoutClaims,
  serviceKeyOf,
} from "../../model/state/index.ts";
import { isMigration } from "../../model/state/migrations.ts";
import { listProjectServices } from "../../model/state/releases/project-services.ts";
import { withHalt } from "../../model/state/releases/release.ts";
import { findSpecToSave } from "../../model/state/releases/saved-specs.ts";
import { isLeftOut } from "../../model/state/releases/undone-releases.ts";
import { ApiError } from "../contract/problem.ts";

type Copy = { readonly from: string; readonly to: string };

/**
 * The copy uses the secrets and configs of the original, whose data has those passwords.
 * @throws ApiError if the target has services, or if the copy could change the original.
 */
export function planProjectCopy(state: ClusterState, copy: Copy) {
  const { from, to } = copy;
  if (state.services.values().some(({ spec }) => spec.namespace === to))
    throw new ApiError(
      "conflict",
      `The namespace ${to} has services, so it cannot become a copy of ${from}.`,
    );
  const sources = listProjectServices(state, from).filter(
    (service) => !isLeftOut(state, service) && !service.spec.awaitsRemoval,
  );
  const all = sources.map((service) => findSpecToSave(state, service));
  // Such a job has done its work, which may have been to send mail.
  const specs = all.filter((spec) => !runsOncePerRevision(spec) || isMigration(spec, state));
  if (specs.length === 0)
    throw new ApiError(
      "not_found",
      `${from} has no services to copy. Deploy the copy yourself: skein up -n ${to}`,
    );
  for (const spec of specs) requireSeparable(spec, all, copy);
  const names = renameVolumes(specs, copy);
  return {
    specs: specs.map((spec) => buildCopy(spec, names, to)),
    version: Math.max(...sources.map(({ version }) => version)),
    onlyInSource: all.filter((spec) => !specs.includes(spec)).map(({ name }) => name),
    onlyInTarget: [],
    databases: [],
  };
}

function requireSeparable(
  spec: ServiceSpec,
  all: readonly ServiceSpec[],
  { from, to }: Copy,
): void {
  const tie = findTie(spec, all);
  if (tie === undefined) return;
  throw new ApiError(
    "conflict",
    `A copy of ${serviceKeyOf(spec)} would ${tie}, as the original does. Deploy ${from} without that, with \`skein up -n ${to}\`, and repeat the command.`,
  );
}

/** What a copy of the service could not keep apart. Follows "would". */
function findTie(spec: ServiceSpec, all: readonly ServiceSpec[]): string | undefined {
  const { template, namespace } = spec;
  if (template.networkMode === "host") return "use the ports of its host";
  const outside = namedStorageWithoutClaims(spec, template, 1).find(
    ({ kind, isWritten, isShared, spec: mount }) =>
      isWritten && (kind === "path" || isShared || mount?.driver !== undefined),
  );
  if (outside !== undefined) return `write to ${outside.name}`;
  const hosts = containersOf(template)
    .flatMap(({ template: { environment, command = [] } }) => [
      ...command,
      ...Object.values(environment),
    ])
    .flatMap((text) => text.split(/[^\w.-]+/));
  const qualified = hosts.find((host) =>
    all.some(({ name }) => `${host}.`.startsWith(`${name}.${namespace}.`)),
  );
  return qualified && `connect to ${qualified}`;
}

/** Only a volume from outside the project that the project just reads keeps its name. */
function renameVolumes(
  specs: readonly ServiceSpec[],
  { from, to }: Copy,
): ReadonlyMap<string, string> {
  const names = new Map<string, string>();
  for (const { kind, source, readOnly, driver } of specs.flatMap(({ template }) =>
    mountsOf(template),
  )) {
    if (kind !== "volume" || source === undefined) continue;
    if (source.startsWith(`${from}_`)) names.set(source, to + source.slice(from.length));
    else if (!readOnly && driver === undefined) names.set(source, `${to}_${source}`);
  }
  return names;
}

function buildCopy(
  source: ServiceSpec,
  names: ReadonlyMap<string, string>,
  namespace: string,
): ServiceSpec {
  const {
    volumes: _volumes,
    autoUpdate: _autoUpdate,
    network,
    ...rest
  } = withoutPublicPorts(source);
  const rename = (mount: MountSpec) => {
    const name = mount.kind === "volume" ? names.get(mount.source ?? "") : undefined;
    return name === undefined ? mount : { ...mount, source: name };
  };
  const settings = mountsOf(source.template).flatMap(({ kind, source: name }) => {
    if (kind !== "volume" || name === undefined) return [];
    const own = names.get(name);
    return [
      own === undefined ? [name, { isExternal: true }] : [own, { coverage: { isOff: true } }],
    ];
  });
  // A network with a name of its own is the same in every namespace, and so are the names on it.
  const attachments = network?.attachments?.map(
    ({ name: _name, isExternal: _isExternal, ...own }) => own,
  );
  const spec: ServiceSpec = {
    ...rest,
    namespace,
    template: { ...mapMounts(source, (mounts) => mounts.map(rename)).template, hostPorts: [] },
    ports: [],
    ingress: [],
    ...(network && { network: { ...network, ...(attachments && { attachments }) } }),
    ...(settings.length > 0 && { volumes: Object.fromEntries(settings) }),
  };
  return spec.schedule ? withHalt(spec, true) : spec;
}
