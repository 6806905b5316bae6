import { serviceKey, type TaskId } from "../../../lib/index.ts";
import { findPrivilegedSettings, type ServiceSpec } from "../../../model/spec/index.ts";
import { originalSuffix, poolVolumePrefix } from "../../../model/spec/storage/pool-names.ts";
import type { StoredValueName } from "../../../model/spec/storage/stored-value-spec.ts";
import {
  admit,
  checkOwner,
  checkRestore,
  checkValueChange,
} from "../../../model/state/admission/admit.ts";
import { checkPrivileges, type Denial } from "../../../model/state/admission/policies.ts";
import type { Ownable } from "../../../model/state/admission/tenant.ts";
import type { Restore } from "../../../model/state/backups/restore-record.ts";
import type { Command } from "../../../model/state/index.ts";
import { planRollback } from "../../../model/state/releases/plan-rollback.ts";
import { rejectionError } from "../../contract/problem.ts";
import { type PromotionRequest, planPromotion } from "../../views/promotion-plan.ts";
import type { RouteRequest } from "../handler.ts";
import { ForbiddenError, type TokenScope } from "./scope.ts";

/**
 * Admission when a request arrives, before its handler pulls images or stores data. It also covers
 * dry runs, which submit nothing. Each check throws an `ApiError`.
 */

export function checkAdmission(scope: TokenScope, command: Command): void {
  enforce(admit(scope, command, scope.facts.observations));
}

export function checkSpec(scope: TokenScope, ...specs: readonly ServiceSpec[]): void {
  checkAdmission(scope, { kind: "put_services", specs, nowMs: 0 });
}

export function checkRollback(
  scope: TokenScope,
  { params, body: { revision } }: RouteRequest<"rollBackService">,
): void {
  const service = serviceKey(params.namespace, params.name);
  const chosen = revision === undefined ? {} : { revision };
  checkAdmission(scope, { kind: "roll_back_service", service, ...chosen, nowMs: 0 });
}

export function checkProjectRollback(
  scope: TokenScope,
  { params: { namespace }, body: { to } }: RouteRequest<"rollBackProject">,
): void {
  scope.requireNamespace(namespace);
  const plan = planRollback(scope.facts.state, { namespace, to, nowMs: 0 });
  if (plan.kind === "ready" && plan.command !== undefined) checkAdmission(scope, plan.command);
}

export function checkPromotion(scope: TokenScope, request: PromotionRequest): void {
  scope.requireNamespace(request.from);
  scope.requireNamespace(request.to);
  // The handler refuses that.
  if (request.from === request.to) return;
  const { specs } = planPromotion(scope.facts.state, request);
  if (specs.length > 0) checkSpec(scope, ...specs);
}

/** Authorizes an exec session, which gives the caller every privilege of the container. */
export function checkExecAccess(scope: TokenScope, taskId: TaskId): void {
  const { tasks, services } = scope.facts.state;
  const task = tasks.get(taskId);
  if (task === undefined) return;
  if (!scope.hasKey(task.service)) throw scope.forbidden(`not for the task ${taskId}`);
  const service = services.get(task.service);
  const template = service?.templates.get(task.revision);
  if (service === undefined || template === undefined) {
    throw new ForbiddenError(
      `Cannot exec into a task of ${task.service}: the service was removed, so this requires the admin role. Use an admin token.`,
    );
  }
  enforce(
    checkPrivileges(`exec into ${task.service}`, findPrivilegedSettings(service.spec, template)),
  );
}

export function checkRestoreAccess(scope: TokenScope, restore: Restore): void {
  enforce(checkRestore(scope, restore));
}

export function checkStoredValue(scope: TokenScope, value: StoredValueName): void {
  enforce(checkValueChange(scope, value));
}

export function checkOwnership(scope: TokenScope, resource: Ownable): void {
  enforce(checkOwner(scope, resource));
}

/** Also covers the names that stand for a pool, or for the former files of another volume. */
export function checkVolumeOwnership(scope: TokenScope, name: string): void {
  if (name.startsWith(poolVolumePrefix))
    throw new ForbiddenError(
      `${name} is a pool, which requires a token with the admin role. Use one, or ask an admin.`,
    );
  checkOwnership(scope, { kind: "volume", name });
  if (name.endsWith(originalSuffix))
    checkOwnership(scope, { kind: "volume", name: name.slice(0, -originalSuffix.length) });
}

function enforce(denial: Denial | undefined): void {
  if (denial === undefined) return;
  const message = denial.remedy ? `${denial.message} ${denial.remedy}` : denial.message;
  throw denial.code === "forbidden" ? new ForbiddenError(message) : rejectionError(denial);
}
