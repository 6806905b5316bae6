// Reviews a command against the admission policies.

import type { PolicyViolation } from "../../api/contract/workloads/policies.ts";
import { diffMaps } from "../../lib/persistent-map.ts";
import { describeHostMount } from "../../model/state/admission/host-mounts.ts";
import { policiesFor } from "../../model/state/automation/policy-scope.ts";
import { boundClaimOf, claimKind } from "../../model/state/claims/claims.ts";
import { type ClusterState, preview, sameValue } from "../../model/state/index.ts";
import { recordsOf } from "../../model/state/objects/stored-object.ts";
import type { PolicyReviewer, PolicyVerdict } from "../../node/consensus/policy-gate.ts";
import type { EventDraft } from "../events/index.ts";
import { findChangedSpecs, findReconfiguredSpecs } from "./changed-specs.ts";
import { type CheckDeps, checkService, checkSettings } from "./check-service.ts";

export type ReviewDeps = CheckDeps & { readonly note: (draft: EventDraft) => void };

/** How long a request waits for a pull or a scan. */
const waitMsByMode = { enforce: 120_000, warn: 10_000 };
const maxListed = 20;

const isEnforced = ({ mode }: PolicyViolation) => mode === "enforce";

export function createReviewer(deps: ReviewDeps): PolicyReviewer {
  return async (before, command, { isDryRun, isPublic, signal }) => {
    const { state } = preview(before, command);
    const changed = new Set(findChangedSpecs(before, command, state));
    const subjects = [...new Set([...changed, ...findReconfiguredSpecs(before, command)])].flatMap(
      (spec) =>
        policiesFor(state, spec.namespace)
          .filter((policy) => changed.has(spec) || policy.spec.scanner?.readsSpec)
          .map((policy) => ({ state, policy, spec, isDryRun })),
    );
    const bindings =
      command.kind === "put_object" && !command.spec ? checkBindings(before, state) : [];
    const known = [...bindings, ...subjects.flatMap(checkSettings)];
    // Nothing is pulled or scanned for a change that is refused anyway.
    if (known.some(isEnforced)) return toVerdict(deps, known);
    const checks = subjects.map((each) =>
      checkService(deps, each, { signal, waitMs: waitMsByMode[each.policy.spec.mode] }),
    );
    const violations = [...bindings, ...(await Promise.all(checks)).flat()];
    return toVerdict(deps, isPublic ? violations.map(redact) : violations);
  };
}

/** A pod may be admitted before its claim is bound, so the binding is reviewed too. */
function checkBindings(before: ClusterState, after: ClusterState): PolicyViolation[] {
  return diffMaps(recordsOf(before, "volume"), recordsOf(after, "volume")).flatMap(
    ({ before: old, after: volume }) => {
      const claim = volume && boundClaimOf(after, volume);
      if (volume === undefined || claim === undefined) return [];
      const { mount } = volume.record;
      const path = describeHostMount({ ...mount, target: "" });
      if (!path || (old?.record.claim?.uid === claim.uid && sameValue(old.record.mount, mount)))
        return [];
      return policiesFor(after, claim.namespace)
        .filter(({ spec }) => spec.deniesHostMounts)
        .map(({ name, spec }) => ({
          policy: name,
          mode: spec.mode,
          object: { kind: claimKind, namespace: claim.namespace, name: claim.name },
          rule: "host-mounts",
          isUndecided: false,
          cause: `it gets the PersistentVolume ${volume.name}, which is ${path}`,
          remedy: "Use the default storage class.",
        }));
    },
  );
}

function toVerdict({ note }: ReviewDeps, violations: readonly PolicyViolation[]): PolicyVerdict {
  const enforced = violations.filter(isEnforced);
  const distinct = new Map(
    (enforced.length > 0 ? enforced : violations).map((each) => [formatViolation(each), each]),
  );
  const lines = [...distinct.keys().take(maxListed)];
  if (distinct.size > maxListed) lines.push(`Further violations: ${distinct.size - maxListed}.`);
  const record = () => {
    for (const each of distinct.values().take(maxListed)) note(toEvent(each));
  };
  if (enforced.length === 0) return { warnings: lines, record };
  const reason = enforced.every(({ isUndecided }) => isUndecided)
    ? "policy_unavailable"
    : "policy_denied";
  return {
    refusal: { kind: "rejected", code: "forbidden", reason, message: lines.join("\n") },
    warnings: [],
    record,
  };
}

function formatViolation({ policy, mode, object, cause, remedy }: PolicyViolation): string {
  const verb = mode === "enforce" ? "refuses" : "warns of";
  return `The policy ${policy} ${verb} ${object.kind} ${object.namespace}/${object.name}: ${cause}. ${remedy}`;
}

/** What viewers read quotes neither a scanner nor a registry. */
function redact(violation: PolicyViolation): PolicyViolation {
  const { rule, isUndecided } = violation;
  const mayQuote = isUndecided || rule === "scanner" || rule === "signature";
  const cause = mayQuote ? `an image has not passed the ${rule} check` : violation.cause;
  return { ...violation, cause };
}

function toEvent(violation: PolicyViolation): EventDraft {
  return {
    reason: isEnforced(violation) ? "PolicyRefused" : "PolicyWarned",
    object: violation.object,
    message: formatViolation(redact(violation)),
  };
}
