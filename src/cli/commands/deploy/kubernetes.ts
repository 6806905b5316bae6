// Implements `skein up` and `skein down` for Kubernetes manifests.

import type { ServiceView } from "../../../api/contract/index.ts";
import { ApiError } from "../../../api/contract/problem.ts";
import { describeCluster } from "../../../client/deploy/check-cluster.ts";
import { waitUntilGone } from "../../../client/rollout/wait-until-gone.ts";
import { type ManifestObject, readObjects } from "../../../features/kubernetes/client/manifests.ts";
import { type Located, ObjectClient } from "../../../features/kubernetes/client/object-client.ts";
import { deletesClaims, retainClaims } from "../../../features/kubernetes/client/retain-claims.ts";
import { isRouteObject, orderRoutes } from "../../../features/kubernetes/client/route-order.ts";
import { type KubeObject, nameOf, namespaceOf } from "../../../features/kubernetes/object.ts";
import { sameValue } from "../../../model/state/same-value.ts";
import { createSecretReader } from "../../deploy/secret-reader.ts";
import { awaitAndReport, warnOfNetwork } from "../../rollout/closing-report.ts";
import { followRollout } from "../../rollout/follow.ts";
import { CliError } from "../../session/cli-error.ts";
import type { YesFlag } from "../../session/confirm.ts";
import { confirmDestructive } from "../../session/confirm-destructive.ts";
import { exitCode } from "../../session/exit-code.ts";
import { type Session, show } from "../../session/session.ts";

type Options = YesFlag & {
  readonly dryRun?: boolean;
  readonly exitCode?: boolean;
  readonly wait?: boolean;
  readonly waitTimeout?: number;
  readonly volumes?: boolean;
  readonly ifDeployed?: boolean;
  readonly revertSecrets?: boolean | undefined;
};

type Input = {
  readonly files: Parameters<typeof readObjects>[0];
  readonly names: readonly string[];
};
type Item = Located & ManifestObject;
type LiveItem = Item & { readonly live: KubeObject };

const composeOnlyFlags = [
  "scale",
  "kill",
  "addNode",
  "load",
  "forceRecreate",
  "upgradePostgres",
  "removeOrphans",
  "takeOver",
  "shareStorage",
  "inPlace",
  "sync",
  "build",
  "pull",
  "profile",
  "envFile",
];
const dataKinds = ["PersistentVolumeClaim", "PersistentVolume"];
const routeKinds = ["Ingress", "HTTPRoute"];
const pastTense = { create: "created", update: "updated", none: "unchanged" } as const;

/** Checks all objects by a dry run, applies them, and waits for their workloads. */
export async function upKubernetes(
  session: Session,
  options: Options,
  input: Input,
): Promise<void> {
  const items = await locateAll(session, options, input);
  const sinceMs = Date.now();
  const { plan, warnings } = await applyAll(session, options, items);
  if (!options.dryRun) await startStopped(session, items);
  if (options.exitCode && plan.some(({ action }) => action !== "none"))
    session.setExitCode(exitCode.changes);
  const objects = plan.map(({ object, action }) => ({ ...identify(object), action }));
  const namespaces = [...new Set(objects.flatMap(({ namespace }) => namespace ?? []))];
  if (options.dryRun || options.wait === false) {
    show(session, { objects, services: [] }, () => "");
    if (!options.dryRun) await warnOfNetwork(session, namespaces);
    return;
  }
  await awaitAndReport(session, {
    namespaces,
    routeObjects: items
      .filter(({ object }) => routeKinds.includes(object.kind ?? ""))
      .map(describe),
    warnings,
    sinceMs,
    waitTimeoutMs: options.waitTimeout,
    follow: (limited) => awaitWorkloads(limited, items),
    printResult: (services, addresses) => {
      if (services !== undefined) show(session, { objects, services }, () => addresses);
    },
  });
}

async function applyAll(session: Session, options: Options, items: readonly Item[]) {
  await using reader = await createSecretReader(session, secretNamespacesOf(items));
  const api = new ObjectClient(session.client.transport, session.signal, reader?.proof);
  const missing = await findMissingNamespaces(api, items);
  // An object can be checked only in a namespace that exists.
  if (!options.dryRun) for (const namespace of missing.values()) await api.apply(namespace);
  else if (missing.size > 0)
    session.note(
      `warning: objects in new namespaces are not checked: ${[...missing.keys()].join(", ")}\n`,
    );
  const older = { keepNewerValues: !options.revertSecrets };
  const plan = await forEach(items, async (item) => {
    const isNew = item.object.kind === "Namespace" && missing.has(nameOf(item.object));
    const isUnchecked = options.dryRun && missing.has(namespaceOf(item.object));
    const checked = isUnchecked ? undefined : await planItem(api, item, older);
    const action = isNew ? "create" : (checked?.action ?? "create");
    return { ...item, action, warnings: checked?.warnings ?? [] };
  });
  const apply = stopAtRefusedRoute((item) => api.apply(item, older));
  const printed = await forEach(plan, async ({ action, ...item }) => {
    // The dry run did not see the objects before this one, so its warnings may no longer apply.
    const { warnings } = options.dryRun ? item : await apply(item);
    for (const text of warnings)
      session.note(`warning: ${item.place}: ${describe(item)}: ${text}\n`);
    const verb = options.dryRun && action !== "none" ? `would ${action}` : pastTense[action];
    if (session.output !== "json") session.print(`${verb} ${describe(item)}\n`);
    return warnings;
  });
  return { plan, warnings: printed.flat() };
}

/** Deletes the objects, except namespaces, which may hold others, and claims without `--volumes`. */
export async function downKubernetes(
  session: Session,
  options: Options,
  input: Input,
): Promise<void> {
  const items = await locateAll(session, options, input);
  await using reader = await createSecretReader(session, secretNamespacesOf(items));
  const api = new ObjectClient(session.client.transport, session.signal, reader?.proof);
  const present = (
    await forEach(items, async (item) => {
      const live = await api.find(item.path);
      return live ? [{ ...item, live }] : [];
    })
  ).flat();
  const { kept = [], removed = [] } = Object.groupBy(
    present.toReversed(),
    ({ object: { kind } }) =>
      kind === "Namespace" || (dataKinds.includes(kind) && !options.volumes) ? "kept" : "removed",
  );
  if (removed.length === 0 && !options.ifDeployed)
    throw new CliError("not_found", "These manifests have nothing left to remove. See: skein ls");
  await confirmDestructive(session, options, "removes", () =>
    removed.map((item) =>
      options.volumes && deletesClaims(item.live)
        ? `${describe(item)}, with its claims`
        : describe(item),
    ),
  );
  if (!options.volumes) await keepClaims(session, api, removed);
  const services = await findWorkloads(session, removed);
  await forEach(
    removed,
    stopAtRefusedRoute((item) => api.delete(item)),
  );
  for (const { namespace, name } of services)
    await waitUntilGone(session, { namespace, service: name });
  const lines = [
    ...removed.map((item) => `removed ${describe(item)}\n`),
    ...kept.map((item) => `kept ${describe(item)}\n`),
  ];
  const list = (group: readonly Item[]) => group.map(({ object }) => identify(object));
  show(session, { removed: list(removed), kept: list(kept) }, () => lines.join(""));
  if (options.volumes)
    session.note(
      "the data of a claim stays unless its reclaim policy is Delete. See: skein volume ls\n",
    );
}

/** Runs before the first deletion, so that a refusal leaves all objects in place. */
async function keepClaims(session: Session, api: ObjectClient, removed: readonly LiveItem[]) {
  const byUid = new Map(removed.map((item) => [item.live.metadata?.uid, item]));
  for (const namespace of new Set(removed.flatMap(({ object }) => namespaceOf(object) || []))) {
    const path = `/api/v1/namespaces/${namespace}/persistentvolumeclaims`;
    for (const claim of (await api.find<{ items: KubeObject[] }>(path))?.items ?? []) {
      const [owner] =
        claim.metadata?.ownerReferences?.flatMap(({ uid }) => byUid.get(uid) ?? []) ?? [];
      if (owner)
        throw new CliError(
          "conflict",
          `Nothing was removed: ${describe(owner)} owns the claim ${nameOf(claim)}, which would be deleted with it. Remove that owner reference, or add --volumes.`,
        );
    }
  }
  const sets = removed.filter(({ live }) => deletesClaims(live));
  await forEach(sets, (set) => retainClaims(api, set));
  for (const set of sets)
    session.note(`keeping the claims of ${describe(set)}, despite its \`whenDeleted: Delete\`\n`);
}

async function locateAll(session: Session, options: Options, { files, names }: Input) {
  const { client, signal, namespace } = session;
  const flag = composeOnlyFlags.find((name) => Reflect.get(options, name));
  const unusable = flag ? `--${flag.replace(/[A-Z]/, "-$&").toLowerCase()}` : names[0];
  if (unusable !== undefined)
    throw new CliError(
      "usage",
      `Kubernetes manifests are taken whole and as they are. Leave out ${unusable}`,
    );
  const objects = readObjects(files, (text) => session.note(`warning: ${text}\n`));
  const status = await client.call("status", { signal });
  if (session.output === "table")
    session.note(`Kubernetes manifests for ${describeCluster(status)}\n`);
  const api = new ObjectClient(client.transport, signal);
  const items = await forEach(objects, async (each) => ({
    ...each,
    ...(await api.locate(each.object, namespace)),
  }));
  return orderRoutes(keepLastDefinitions(session, items));
}

/** The last one counts, as with kubectl. Applying each in turn would start a rollout every time. */
function keepLastDefinitions(session: Session, items: readonly Item[]): readonly Item[] {
  const definitions = new Map<string, Item>();
  for (const item of items) {
    const earlier = definitions.get(describe(item));
    if (earlier)
      session.note(
        `warning: ${item.place}: ${describe(item)} is defined again, so its definition at ${earlier.place} is ignored. Rename or remove one of the two.\n`,
      );
    definitions.set(describe(item), item);
  }
  return [...definitions.values()];
}

/** Visits all objects, and then reports every refusal with its place in the files. */
async function forEach<T extends ManifestObject, Result>(
  items: readonly T[],
  visit: (item: T) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  const refusals: ApiError[] = [];
  for (const item of items) {
    try {
      results.push(await visit(item));
    } catch (error) {
      if (!(error instanceof ApiError) || ["no_quorum", "unauthorized"].includes(error.code))
        throw error;
      refusals.push(new ApiError(error.code, `${item.place}: ${error.message}`));
    }
  }
  if (refusals[0] === undefined) return results;
  throw new ApiError(refusals[0].code, refusals.map(({ message }) => message).join("\n"));
}

/** The routes are in a safe order, which holds only if none of them is skipped. */
function stopAtRefusedRoute<Result>(write: (item: Item) => Promise<Result>) {
  let refused: Item | undefined;
  return async (item: Item): Promise<Result> => {
    if (!isRouteObject(item.object)) return await write(item);
    if (refused !== undefined) {
      const message = `${describe(item)} is left as it is, because ${describe(refused)} was refused. Correct that, and run the command again.`;
      throw new ApiError("conflict", message);
    }
    try {
      return await write(item);
    } catch (error) {
      refused = item;
      throw error;
    }
  };
}

async function findMissingNamespaces(api: ObjectClient, items: readonly Item[]) {
  const missing = new Map<string, Located>();
  for (const name of new Set(items.flatMap(({ object }) => namespaceOf(object) || []))) {
    const namespace = await api.locate({ apiVersion: "v1", kind: "Namespace", metadata: { name } });
    if ((await api.find(namespace.path)) === undefined) missing.set(name, namespace);
  }
  return missing;
}

async function planItem(
  api: ObjectClient,
  item: Item,
  options: Parameters<ObjectClient["apply"]>[1],
) {
  const live = await api.find(item.path);
  const { object, warnings } = await api.apply(item, { ...options, isDryRun: true });
  if (live === undefined) return { action: "create", warnings } as const;
  const content = ({ metadata, ...rest }: KubeObject) => [
    { ...rest, status: undefined },
    { ...metadata, resourceVersion: undefined, managedFields: undefined },
  ];
  return {
    action: sameValue(content(live), content(object)) ? "none" : "update",
    warnings,
  } as const;
}

async function findWorkloads({ client, signal }: Session, items: readonly Item[]) {
  const wanted = new Set(items.map(describe));
  const services = await client.call("listServices", { signal });
  return services.filter(
    ({ namespace, spec: { owner } }) =>
      owner && wanted.has(`${owner.kind} ${namespace}/${owner.name}`),
  );
}

/** As with a Compose file, deploying starts a workload that `skein stop` has stopped. */
async function startStopped(session: Session, items: readonly Item[]): Promise<void> {
  const { client, signal } = session;
  const wanted = items.filter((item) => specOf(item).replicas !== 0);
  for (const { namespace, name, spec } of await findWorkloads(session, wanted)) {
    if (!spec.isStopped) continue;
    await client.call("steerService", {
      params: { namespace, name },
      query: { queue: "false" },
      body: { action: "start" },
      signal,
    });
    session.note(`starting ${namespace}/${name}, which was stopped\n`);
  }
}

function specOf({ object }: Item): {
  replicas?: number;
  paused?: boolean;
  suspend?: boolean;
  parallelism?: number;
} {
  return Reflect.get(object, "spec") ?? {};
}

function isOnHold(item: Item): boolean {
  const { paused, suspend, parallelism } = specOf(item);
  return paused || suspend || parallelism === 0;
}

function secretNamespacesOf(items: readonly Item[]): readonly string[] {
  return items.flatMap(({ object }) => (object.kind === "Secret" ? namespaceOf(object) : []));
}

async function awaitWorkloads(session: Session, items: readonly Item[]): Promise<ServiceView[]> {
  for (const item of items.filter(isOnHold))
    session.note(`notice: ${describe(item)} is paused or suspended by its manifest\n`);
  const running: ServiceView[] = [];
  for (const [namespace, services] of Map.groupBy(
    await findWorkloads(
      session,
      items.filter((item) => !isOnHold(item)),
    ),
    (each) => each.namespace,
  )) {
    const names = new Set(services.map(({ name }) => name));
    running.push(...(await followRollout(session, names, { namespace, isUpdate: true })));
  }
  return running;
}

function identify(object: KubeObject) {
  return { kind: object.kind, namespace: namespaceOf(object) || null, name: nameOf(object) };
}

function describe({ object }: Located): string {
  const { kind, namespace, name } = identify(object);
  return namespace ? `${kind} ${namespace}/${name}` : `${kind} ${name}`;
}
