// Keeps a rollback or an older manifest from opening what is restricted.

import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { limitsClients } from "../../../model/spec/network/restrictions.ts";
import {
  allowedSourcesOf,
  listPublishedPorts,
  parseFrontendKey,
} from "../../../model/state/frontends/frontend.ts";
import { type ClusterState, preview } from "../../../model/state/index.ts";
import { withSameVersion } from "../../../model/state/objects/edit-objects.ts";
import {
  describeObject,
  findObject,
  hasRecord,
  type ObjectName,
  objectKey,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { listRestrictedRules, type OwnedRoute } from "../../../model/state/routes/backends.ts";
import { isPlaceholder } from "../../../model/state/routes/placeholders.ts";
import {
  allowedByClasses,
  awaitsDecision,
  canHaveClasses,
} from "../../../model/state/routes/route-classes.ts";
import { describeOpening, listOpenedRoutes } from "../../services/review/opened-routes.ts";
import type { Findings } from "../findings.ts";
import type { KubeObject } from "../object.ts";
import type { GuardContext, ObjectCommand } from "../resource.ts";
import { closePaths } from "./placeholders.ts";
import { isConfirmedPublic, publicAnnotation } from "./public-annotation.ts";
import { readClasses } from "./read-classes.ts";

export async function keepRestricted(
  command: ObjectCommand,
  object: KubeObject,
  context: GuardContext,
): Promise<void> {
  let { state } = context.view;
  let stored = findObject(state, command.object);
  if (stored === undefined || isPlaceholder(stored)) return;
  if (isConfirmedPublic(object)) return;
  // Nobody has restricted an undecided class, so naming a known one instead needs no confirmation.
  if (command.kind === "put_object" && readClasses(object).length > 0) {
    stored = withoutUndecidedClasses(state, stored);
    state = withSameVersion(state, stored);
  }
  if (hasRecord(stored, "route")) return await closeOpened(state, stored, command, context);
  if (!limitsClients(listAllowed(state, stored))) return;
  const after = preview(state, command).state;
  const changed = findObject(after, stored);
  if (changed !== undefined && isOpen(after, changed))
    refuse(context.findings, `the ${describeObject(stored)}`);
}

function isServedBy({ rule }: OwnedRoute, object: ObjectName): boolean {
  return rule.object !== undefined && objectKey(rule.object) === objectKey(object);
}

function isOpen(state: ClusterState, object: StoredObject): boolean {
  if (limitsClients(listAllowed(state, object))) return false;
  return !hasRecord(object, "frontend") || listPublishedPorts(object.record).length > 0;
}

function withoutUndecidedClasses(state: ClusterState, object: StoredObject): StoredObject {
  const { record } = object;
  if (!canHaveClasses(record)) return object;
  const classes = (record.classes ?? []).filter((use) => !awaitsDecision(state, use));
  return { ...object, record: { ...record, classes } };
}

/** A path that is left to a broader route is closed, as a refusal would break an uninstall. */
async function closeOpened(
  before: ClusterState,
  origin: StoredObject,
  command: ObjectCommand,
  context: GuardContext,
): Promise<void> {
  if (!listRestrictedRules(before).some((route) => isServedBy(route, origin))) return;
  const opened: OwnedRoute[] = [];
  for (const { old, next } of listOpenedRoutes(before, preview(before, command).state)) {
    if (!isServedBy(old, origin)) continue;
    const name = hostRouteName(old.rule);
    const isSameRoute = hostRouteName(next.rule) === name;
    if (isSameRoute || isServedBy(next, origin)) return refuse(context.findings, name);
    opened.push(old);
  }
  const backends = opened.flatMap(({ key, rule: { backendPort: port } }) => {
    const frontend = parseFrontendKey(key);
    return frontend && port !== undefined ? { name: frontend.name, port } : [];
  });
  const matches = opened.map(({ rule }) => rule);
  await closePaths(origin, "removed", { matches, backends }, context);
}

function listAllowed(state: ClusterState, object: StoredObject): readonly string[] | undefined {
  if (hasRecord(object, "frontend")) return allowedSourcesOf(state, object);
  return hasRecord(object, "gateway") ? allowedByClasses(state, object.record.classes) : undefined;
}

function refuse(findings: Findings, subject: string): void {
  findings.forbidden(
    "metadata.annotations",
    describeOpening(subject, `with the annotation ${publicAnnotation}: "true"`),
  );
}
