// Keeps a rollback or an older manifest from opening what is restricted.

import { hostRouteName } from "../../../model/spec/network/ingress-patterns.ts";
import { limitsClients } from "../../../model/spec/network/restrictions.ts";
import {
  allowedSourcesOf,
  listPublishedPorts,
  parseFrontendKey,
} from "../../../model/state/frontends/frontend.ts";
import { apply, type ClusterState } from "../../../model/state/index.ts";
import { withSameVersion } from "../../../model/state/objects/edit-objects.ts";
import {
  describeObject,
  findObject,
  hasRecord,
  objectKey,
  type StoredObject,
} from "../../../model/state/objects/stored-object.ts";
import { listRestrictedRules } from "../../../model/state/routes/backends.ts";
import { isPlaceholder } from "../../../model/state/routes/placeholders.ts";
import {
  allowedByClasses,
  awaitsDecision,
  canHaveClasses,
} from "../../../model/state/routes/route-classes.ts";
import type { RouteBackend } from "../../../model/state/routes/route-record.ts";
import { createRouteFinder, opensRoute, type Route } from "../../services/review/opened-routes.ts";
import type { Findings } from "../findings.ts";
import type { KubeObject } from "../object.ts";
import type { GuardContext, ObjectCommand } from "../resource.ts";
import { closePaths, type PathMatch } from "./placeholders.ts";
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
  if (hasRecord(stored, "route")) return await keepRoutesRestricted(state, command, context);
  if (!limitsClients(listAllowed(state, stored))) return;
  const after = apply(state, state.index + 1, command).state;
  const changed = findObject(after, stored);
  if (changed === undefined || limitsClients(listAllowed(after, changed))) return;
  if (hasRecord(changed, "frontend") && listPublishedPorts(changed.record).length === 0) return;
  refuse(context.findings, `the ${describeObject(stored)}`);
}

function withoutUndecidedClasses(state: ClusterState, object: StoredObject): StoredObject {
  const { record } = object;
  if (!canHaveClasses(record)) return object;
  const classes = (record.classes ?? []).filter((use) => !awaitsDecision(state, use));
  return { ...object, record: { ...record, classes } };
}

/** A path that is left to a broader route is closed, as a refusal would break an uninstall. */
async function keepRoutesRestricted(
  state: ClusterState,
  command: ObjectCommand,
  context: GuardContext,
): Promise<void> {
  const isOwn = ({ rule }: Route) =>
    rule.object !== undefined && objectKey(rule.object) === objectKey(command.object);
  const restricted = [...listRestrictedRules(state).filter(isOwn)];
  if (restricted.length === 0) return;
  const after = apply(state, state.index + 1, command).state;
  const findRoute = createRouteFinder(after);
  const matches: PathMatch[] = [];
  const backends: RouteBackend[] = [];
  for (const old of restricted) {
    const next = findRoute(old.rule);
    if (next === undefined || !opensRoute(after, old, next)) continue;
    const name = hostRouteName(old.rule);
    if (isOwn(next) || hostRouteName(next.rule) === name) return refuse(context.findings, name);
    matches.push(old.rule);
    const [frontend, port] = [parseFrontendKey(old.key), old.rule.backendPort];
    if (frontend && port !== undefined) backends.push({ name: frontend.name, port });
  }
  await closePaths(command.object, "removed", { matches, backends }, context);
}

function listAllowed(state: ClusterState, object: StoredObject): readonly string[] | undefined {
  if (hasRecord(object, "frontend")) return allowedSourcesOf(state, object);
  return hasRecord(object, "gateway") ? allowedByClasses(state, object.record.classes) : undefined;
}

function refuse(findings: Findings, subject: string): void {
  findings.forbidden(
    "metadata.annotations",
    `${subject} is restricted, and this change would open it to everyone. Keep the restriction, or confirm with the annotation ${publicAnnotation}: "true"`,
  );
}
