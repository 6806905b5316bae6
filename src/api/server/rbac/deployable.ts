import { type ServiceKey, serviceKey, type TaskId } from "../../../lib/index.ts";
import {
  type IngressRule,
  mountsOf,
  reachOf,
  type ServiceSpec,
} from "../../../model/spec/index.ts";
import type { ValueName } from "../../../model/spec/storage/value-spec.ts";
import { apply, type Command, keyOf, valueKey, valueUsers } from "../../../model/state/index.ts";
import { promotedSpec } from "../../views/promotion.ts";
import type { RouteRequest } from "../handler.ts";
import { Refusal, type Scope, type Thing, thingsOf } from "./scope.ts";

/** What a token of the role `deploy` may have a service do. Each check throws a {@link Refusal}. */

export function checkSpec(scope: Scope, spec: ServiceSpec): void {
  scope.need(spec.namespace);
  refuseReach(`submit ${keyOf(spec)}`, [...reachOf(spec), ...sharedPortsOf(scope, spec)]);
  if (scope.isWholeCluster) return;
  for (const thing of thingsOf(spec)) {
    if (!scope.mayUse(thing)) throw foreign(scope, thing, `that ${keyOf(spec)} names`);
  }
  checkWriting(scope, spec);
  for (const rule of spec.ingress) checkRoute(scope, rule);
  if ((spec.placement.priority ?? 0) > 0) {
    throw scope.refusal(`and a priority above 0 lets ${keyOf(spec)} push others aside`);
  }
}

/** Going back may bring what an admin has taken away since. */
export function checkRollback(
  scope: Scope,
  { params, body: { revision } }: RouteRequest<"rollBackService">,
): void {
  scope.need(params.namespace);
  const service = serviceKey(params.namespace, params.name);
  const chosen = revision === undefined ? {} : { revision };
  const command: Command = { kind: "roll_back_service", service, ...chosen, nowMs: 0 };
  const { state } = scope.facts;
  const tried = apply(state, state.index + 1, command).state.services.get(service);
  if (tried === undefined) return;
  refuseReach(`roll ${service} back`, reachOf(tried.spec));
  const lent = thingsOf(tried.spec).find((thing) => !scope.mayUse(thing));
  if (lent !== undefined) throw foreign(scope, lent, "of that revision");
  checkWriting(scope, tried.spec);
}

export function checkPromotion(
  scope: Scope,
  { params, body: { to, isWhole } }: RouteRequest<"promoteService">,
): void {
  scope.need(params.namespace);
  scope.need(to);
  const { services } = scope.facts.state;
  const source = services.get(serviceKey(params.namespace, params.name));
  const target = services.get(serviceKey(to, params.name));
  if (source) checkSpec(scope, promotedSpec(source, target, { namespace: to, isWhole }));
}

/** Whoever is in a container has all that it has. */
export function checkEntry(scope: Scope, taskId: TaskId): void {
  const { tasks, services } = scope.facts.state;
  const task = tasks.get(taskId);
  if (task === undefined) return;
  if (!scope.hasKey(task.service)) throw scope.refusal(`not for the task ${taskId}`);
  const service = services.get(task.service);
  const template = service?.templates.get(task.revision);
  if (service === undefined || template === undefined) {
    throw new Refusal(`Only an admin may enter a task of ${task.service}, which was removed.`);
  }
  refuseReach(`enter ${task.service}`, reachOf(service.spec, template));
}

/** A new version rolls all who use it, and is read by what they run. */
export function checkValue(scope: Scope, value: ValueName): void {
  checkOwn(scope, value);
  const { state } = scope.facts;
  for (const { service } of valueUsers(state).get(valueKey(value)) ?? []) {
    if (!scope.hasKey(service)) {
      throw scope.refusal(`and a service of another one uses the ${valueKey(value)}`);
    }
    if (value.kind !== "login") refuseReach(`change what ${service} reads`, reachOfKey(service));
  }

  function reachOfKey(key: ServiceKey): readonly string[] {
    const spec = state.services.get(key)?.spec;
    return spec === undefined ? [] : reachOf(spec);
  }
}

export function checkOwn(scope: Scope, thing: Thing): void {
  if (!scope.owns(thing)) throw foreign(scope, thing);
}

function refuseReach(deed: string, reach: readonly string[]): void {
  if (reach.length === 0) return;
  throw new Refusal(
    `Only an admin may ${deed}: it reaches out of its containers, by ${reach.join(", ")}.`,
  );
}

function foreign(scope: Scope, { kind, name }: Thing, where?: string): Refusal {
  const [namespace] = scope.namespaces ?? [];
  const example = kind === "login" ? `is stored with -n ${namespace}` : `is ${namespace}_NAME`;
  const what = [`the ${kind} ${name}`, ...(where === undefined ? [] : [where])].join(" ");
  return scope.refusal(`not for ${what}. A ${kind} of its own ${example}`);
}

/** A volume that was lent to be read stays so. */
function checkWriting(scope: Scope, { template }: ServiceSpec): void {
  const written = (specs: readonly Pick<ServiceSpec, "template">[]) =>
    specs
      .flatMap((spec) => mountsOf(spec.template))
      .filter(({ kind, readOnly, delivery }) => kind === "volume" && (!readOnly || delivery))
      .flatMap(({ source }) => source ?? []);
  const before = written(scope.ownSpecs);
  const name = written([{ template }]).find(
    (each) => !before.includes(each) && !scope.owns({ kind: "volume", name: each }),
  );
  if (name !== undefined) throw scope.refusal(`and may only read the volume ${name}`);
}

/** A longer path, or a name below a wildcard, would take another's requests, and its cookies. */
function checkRoute(scope: Scope, { host, path }: IngressRule): void {
  const rulesOf = (specs: readonly ServiceSpec[]) => specs.flatMap(({ ingress }) => ingress);
  if (rulesOf(scope.ownSpecs).some((each) => each.host === host && each.path === path)) return;
  if (!rulesOf(scope.othersSpecs).some((each) => overlap(each.host, host))) return;
  throw scope.refusal(`and another one has the host name ${host}. An admin can share it`);
}

function overlap(left: string, right: string): boolean {
  const [a, b] = [left, right].map((host) => host.toLowerCase().replace(/\.$/, ""));
  const above = (host = "") => host.replace(/^[^.]*/, "*");
  return a === b || a === above(b) || b === above(a);
}

/** The proxy shares its ports with a service only where it reads the connections. */
function sharedPortsOf({ facts }: Scope, { ports, template }: ServiceSpec): readonly string[] {
  const shared = new Set(
    [...facts.observations.reports.values()].flatMap(({ httpPort, httpsPort }) =>
      [httpPort, httpsPort].filter((port) => port !== undefined),
    ),
  );
  const unread = [...template.hostPorts, ...ports.filter(({ count }) => count !== undefined)];
  return [...shared]
    .filter((port) =>
      unread.some(({ protocol, published, among, count = 1 }) => {
        const [first, last] = [among?.first ?? published ?? 0, among?.last ?? published ?? 0];
        return protocol === "tcp" && first <= port && port < last + count;
      }),
    )
    .map((port) => `port ${port} for itself alone, at which all host names are served`);
}
