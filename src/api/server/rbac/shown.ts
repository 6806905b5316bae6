import { mask } from "../../../model/reasons/mask.ts";
import { covers } from "../../../model/spec/index.ts";
import { valueKinds } from "../../../model/spec/storage/value-spec.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import type { RouteView } from "../../contract/network/ingress.ts";
import type { AuditRecord } from "../../contract/observability/audit.ts";
import type { EventView } from "../../contract/observability/events.ts";
import { isCommonEvent } from "../../contract/observability/events.ts";
import type { RouteResponse as Answer } from "../../contract/routes.ts";
import type { ValueView } from "../../contract/storage/secrets.ts";
import type { ServiceView } from "../../contract/workloads/services.ts";

import { statusView } from "../../views/status-view.ts";
import type { Facts } from "../../views/views-of-state.ts";
import type { Scope } from "./scope.ts";
import { masked, specWithoutValues } from "./without-values.ts";

/** What is left of each answer for a token that is not an admin's. */

export function own<Row extends { readonly namespace: string }>(
  rows: readonly Row[],
  scope: Scope,
): Row[] {
  return rows.filter(({ namespace }) => scope.has(namespace));
}

function ownKeys(keys: readonly string[], scope: Scope): string[] {
  return keys.filter((key) => scope.hasKey(key));
}

function ofOwnServices<Row extends { readonly service: string }>(
  rows: readonly Row[],
  scope: Scope,
): Row[] {
  return rows.filter(({ service }) => scope.hasKey(service));
}

/** The facts as if there were no other namespace. */
function ownFacts(scope: Scope): Facts {
  const { facts } = scope;
  const state: ClusterState = {
    ...facts.state,
    services: new Map([...facts.state.services].filter(([key]) => scope.hasKey(key))),
    tasks: new Map([...facts.state.tasks].filter(([, task]) => scope.hasKey(task.service))),
  };
  return { ...facts, state };
}

export function status(view: Answer<"status">, scope: Scope): Answer<"status"> {
  if (scope.isWholeCluster) return view;
  const { services, tasks, asleep } = statusView(ownFacts(scope));
  const { asleep: _all, portAddresses = {}, ...rest } = view;
  const ports = scope.ownSpecs.flatMap((spec) => [...spec.ports, ...spec.template.hostPorts]);
  const addresses = Object.entries(portAddresses).filter(([address]) =>
    ports.some((port) => port.address === address),
  );
  return {
    ...rest,
    ...{ services, tasks, ...(asleep && { asleep }) },
    unsettled: ofOwnServices(view.unsettled, scope),
    // They are for whoever looks after the machines, and may be about anything.
    warnings: [],
    closedPorts: view.closedPorts.filter(
      ({ port, isHttp, isHttps }) => isHttp || isHttps || ports.some((each) => covers(each, port)),
    ),
    ...(addresses.length > 0 && { portAddresses: Object.fromEntries(addresses) }),
  };
}

export function node(view: Answer<"getNode">, scope: Scope): Answer<"getNode"> {
  const taskList = own(view.taskList, scope);
  const pending = view.pending.filter((sentence) => scope.hasKey(sentence));
  return { ...view, taskList, pending };
}

export function service(view: ServiceView, scope: Scope): ServiceView {
  return scope.seesValues ? view : { ...view, spec: specWithoutValues(view.spec) };
}

export function services(views: readonly ServiceView[], scope: Scope): ServiceView[] {
  return own(views, scope).map((view) => service(view, scope));
}

export function isOwnEvent({ namespace, reason }: EventView, scope: Scope): boolean {
  return namespace === null ? scope.isWholeCluster || isCommonEvent(reason) : scope.has(namespace);
}

export function events(view: Answer<"listEvents">, scope: Scope): Answer<"listEvents"> {
  return { ...view, events: view.events.filter((event) => isOwnEvent(event, scope)) };
}

export function isOwnRecord({ namespace, object }: AuditRecord, scope: Scope): boolean {
  if (namespace !== null || scope.isWholeCluster) return scope.has(namespace ?? "");
  const [, named, name = ""] = /^(\w+)\/(.*)/.exec(object) ?? [];
  const kind = ([...valueKinds, "volume"] as const).find((each) => each === named);
  return kind !== undefined && scope.owns({ kind, name });
}

export function audit(view: Answer<"listAudit">, scope: Scope): Answer<"listAudit"> {
  return { ...view, records: view.records.filter((record) => isOwnRecord(record, scope)) };
}

export function past(view: Answer<"whyThen">, scope: Scope): Answer<"whyThen"> {
  return { ...view, service: view.service.filter((event) => isOwnEvent(event, scope)) };
}

export function figures(view: Answer<"listFigures">, scope: Scope): Answer<"listFigures"> {
  const rows = view.rows.filter(({ object, namespace }) =>
    namespace === null ? scope.isWholeCluster || object.startsWith("node/") : scope.has(namespace),
  );
  return { ...view, rows };
}

export function plan(view: Answer<"whatIf">, scope: Scope): Answer<"whatIf"> {
  const { services: moved, pending } = view;
  return { ...view, services: ofOwnServices(moved, scope), pending: ofOwnServices(pending, scope) };
}

export function network(view: Answer<"serviceNetwork">, scope: Scope): Answer<"serviceNetwork"> {
  return { ...view, callers: ownKeys(view.callers, scope), callees: ownKeys(view.callees, scope) };
}

const privateRouteKeys = ["basic_auth", "request_headers"];

export function routes<View extends RouteView>(views: readonly View[], scope: Scope): View[] {
  return own(views, scope).map((view) => {
    const hidden = privateRouteKeys.filter((key) => !scope.seesValues && key in view.keys);
    return {
      ...view,
      keys: { ...view.keys, ...Object.fromEntries(hidden.map((key) => [key, mask])) },
    };
  });
}

export function url(view: Answer<"whyUrl">, scope: Scope): Answer<"whyUrl"> {
  const shown = routes(view.routes, scope);
  if (scope.isWholeCluster || shown.length > 0) return { ...view, routes: shown };
  // The notes would name paths and hosts that are near.
  const notes = ["No route of this token's namespaces has it. See: skein route ls"];
  return { url: view.url, isServed: false, routes: [], notes };
}

export function isOwnHost(host: string, scope: Scope): boolean {
  return (
    scope.isWholeCluster ||
    scope.ownSpecs.some(({ ingress }) => ingress.some((rule) => rule.host === host))
  );
}

export function images(view: Answer<"listImages">, scope: Scope): Answer<"listImages"> {
  const rows = view.images.map((row) => ({
    ...row,
    services: ownKeys(row.services, scope),
    rollbacks: ownKeys(row.rollbacks, scope),
  }));
  const isUsed = (row: (typeof rows)[number]) => row.services.length + row.rollbacks.length > 0;
  return { ...view, images: scope.isWholeCluster ? rows : rows.filter(isUsed) };
}

export function volumes(view: Answer<"listVolumes">, scope: Scope): Answer<"listVolumes"> {
  const rows = view.volumes
    .filter(({ name }) => scope.mayUse({ kind: "volume", name }))
    .map((row) => ({
      ...row,
      services: ownKeys(row.services, scope),
      ...(!scope.isWholeCluster && { containers: [] }),
      ...(!scope.seesValues && { options: masked(row.options), labels: masked(row.labels) }),
    }));
  return { ...view, volumes: rows };
}

export function volumeStep(view: Answer<"copyVolume">, scope: Scope): Answer<"copyVolume"> {
  return { ...view, ...(view.services && { services: ownKeys(view.services, scope) }) };
}

export function value(view: ValueView, scope: Scope): ValueView {
  return {
    ...view,
    labels: scope.seesValues ? view.labels : masked(view.labels),
    usedBy: ownKeys(view.usedBy, scope),
    // By its digest a guess at a config could be checked.
    versions: view.versions.map(({ piece, ...version }) => ({
      ...version,
      usedBy: ownKeys(version.usedBy, scope),
      ...(piece && scope.seesValues && { piece }),
    })),
  };
}

export function values(views: readonly ValueView[], scope: Scope): ValueView[] {
  return views.filter((view) => scope.mayUse(view)).map((view) => value(view, scope));
}

export function intents(views: Answer<"listIntents">, scope: Scope): Answer<"listIntents"> {
  return views.filter(
    (view) =>
      scope.isWholeCluster ||
      (view.services.length > 0 && view.services.every((key) => scope.hasKey(key))),
  );
}

export function backup(view: Answer<"backup">, scope: Scope): Answer<"backup"> {
  const quotas = Object.entries(view.quotas).filter(([namespace]) => scope.has(namespace));
  return { ...view, services: own(view.services, scope), quotas: Object.fromEntries(quotas) };
}
