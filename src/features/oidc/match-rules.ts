// Decides what the claims of a verified ID token are worth under the trust rules.

import { escapeControls } from "../../lib/escape-controls.ts";
import type { Automation } from "../../model/state/automation/automation.ts";
import type { TrustRuleSpec } from "../../model/state/automation/trust-rule.ts";
import { compareText, type Grant, roles } from "../../model/state/index.ts";
import { findRuleProblem } from "./check-rule.ts";

export type Claims = Readonly<Record<string, unknown>>;
type TrustRule = Automation<"trustRule">;

type MatchContext = {
  /** The audiences of a CI job's token: the fingerprints of the cluster's CAs. */
  readonly fingerprints: readonly string[];
  readonly nowMs: number;
};

/** A provider's ID token may be valid for a day, and would keep a removed group for that long. */
const maxPersonTokenAgeMs = 10 * 60_000;
/**
 * Every job on GitLab or GitHub has one of these. A job of any repository can choose a client's ID
 * as its audience, and GitLab gives it the groups of the person who started it.
 */
const jobClaims = ["pipeline_id", "run_id"];
const maxNameLength = 256;
const maxQuoteLength = 100;

/** Returns why the rule does not admit these claims, or undefined if it does. */
export function findMismatch(
  spec: TrustRuleSpec,
  claims: Claims,
  { fingerprints, nowMs }: MatchContext,
): string | undefined {
  // A restored backup brings rules that no handler has checked.
  const problem = findRuleProblem(spec);
  if (problem !== undefined) return problem;
  const { clientId } = spec;
  const audiences = clientId === undefined ? fingerprints : [clientId];
  if (!audiences.some((audience) => hasValue(claims["aud"], audience)))
    return `the audience is ${quote(claims["aud"])}, not ${audiences.join(" or ")}`;
  if (clientId !== undefined) {
    if (jobClaims.some((name) => name in claims))
      return "it is a CI job's token, and a rule with a client ID is for people";
    const { azp = clientId, iat } = claims;
    if (azp !== clientId) return `it was issued to the client ${quote(azp)}, not ${clientId}`;
    if (nowMs - Number(iat) * 1_000 > maxPersonTokenAgeMs) return "it was issued too long ago";
  }
  for (const { name, value } of spec.claims) {
    if (!hasValue(claims[name], value)) return describeDifference(claims, name, value);
    if (name === "email" && !hasVerifiedEmail(claims))
      return "the email address is not marked as verified. Require a group or sub instead";
  }
  return undefined;
}

function describeDifference(claims: Claims, name: string, wanted: string): string {
  // Entra ID only refers to the groups of a person who has more than 200.
  const isElsewhere = Object.hasOwn(Object(claims["_claim_names"]), name);
  if (isElsewhere)
    return `the provider has left ${name} out of the token, as it does with too many. Require roles instead`;
  return `${name} is ${quote(claims[name])}, not "${wanted}"`;
}

/**
 * A token has one role, so it gets the highest, and the namespaces of the rules with that role.
 * Returns undefined if there are no rules.
 */
export function combineRules(matching: readonly TrustRule[]) {
  const role = roles.findLast((each) => matching.some(({ spec }) => spec.role === each));
  if (role === undefined) return undefined;
  const used = matching.filter(({ spec }) => spec.role === role);
  const coversAll = used.some(({ spec }) => spec.namespaces === undefined);
  const namespaces = new Set(used.flatMap(({ spec }) => spec.namespaces ?? []));
  const grant: Grant = coversAll
    ? { role }
    : { role, namespaces: [...namespaces].sort(compareText) };
  return {
    grant,
    ttlMs: Math.min(...used.map(({ spec }) => spec.ttlMs)),
    rules: used.map(({ name, generation }) => ({ name, generation })),
  };
}

/** Names the workflow or the person. GitLab's `sub` has the project and the branch. */
export function nameHolder(claims: Claims): string {
  const email = hasVerifiedEmail(claims) ? claims["email"] : undefined;
  const candidates = [claims["workflow_ref"], email, claims["preferred_username"], claims["sub"]];
  const name = candidates.find((each) => typeof each === "string" && each !== "");
  return escapeControls(String(name).replace(/\s/g, " ")).slice(0, maxNameLength);
}

/** Formats a value of a token for the audit log. */
export function quote(value: unknown): string {
  return escapeControls(JSON.stringify(value) ?? "missing").slice(0, maxQuoteLength);
}

function hasValue(claim: unknown, wanted: string): boolean {
  const values: readonly unknown[] = Array.isArray(claim) ? claim : [claim];
  return values.some(
    (value) => ["string", "number", "boolean"].includes(typeof value) && String(value) === wanted,
  );
}

/** Entra ID has a claim of its own for that, and some providers send the value as text. */
function hasVerifiedEmail(claims: Claims): boolean {
  const isVerified = claims["email_verified"] ?? claims["xms_edov"];
  return isVerified === true || isVerified === "true";
}
