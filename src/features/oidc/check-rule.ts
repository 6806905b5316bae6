// Refuses the trust rules that would admit strangers.

import { isSecureUrl } from "../../lib/secure-url.ts";
import type { TrustRuleSpec } from "../../model/state/automation/trust-rule.ts";

/** A rule for an issuer at which anyone can have an account must require one of these claims. */
type PublicIssuer = { readonly jobs: readonly string[]; readonly people?: readonly string[] };

const google = "accounts.google.com";

/** Only IDs identify a repository: after a rename or a deletion, anyone can register its name. */
const publicIssuers: ReadonlyMap<string, PublicIssuer> = new Map([
  ["token.actions.githubusercontent.com", { jobs: ["repository_id", "repository_owner_id"] }],
  ["gitlab.com", { jobs: ["project_id", "namespace_id"], people: ["sub", "groups_direct"] }],
  [google, { jobs: ["sub", "email", "hd"] }],
]);

/** At any other issuer, a rule for jobs needs one of these, since that issuer may be public too. */
const otherIssuer: PublicIssuer = {
  jobs: ["repository_id", "repository_owner_id", "project_id", "namespace_id", "sub"],
};

/** People edit these in their profile, or can take a value that someone else has given up. */
const chosenClaims: ReadonlySet<string> = new Set([
  ...["preferred_username", "nickname", "username", "unique_name", "upn"],
  ...["name", "given_name", "middle_name", "family_name", "display_name"],
  ...["profile", "picture", "website", "gender", "birthdate", "zoneinfo", "locale"],
  ...["phone_number", "updated_at"],
]);

/**
 * Providers name the claims for groups freely, so any claim but these can identify people. These
 * have the same value for strangers.
 */
const unspecificClaims: ReadonlySet<string> = new Set([
  ...["iss", "aud", "azp", "acr", "amr", "typ", "ver", "nonce"],
  ...["email_verified", "xms_edov", "phone_number_verified"],
  ...["ref", "ref_type", "ref_path", "ref_protected", "base_ref", "head_ref", "sha"],
  ...["event_name", "workflow", "pipeline_source", "runner_environment", "run_attempt"],
  ...["job_workflow_ref", "job_workflow_sha", "ci_config_ref_uri", "ci_config_sha"],
  ...["environment", "environment_protected", "environment_action", "deployment_tier"],
  ...["repository_visibility", "project_visibility", "user_access_level"],
]);

/** Returns why the rule cannot be used, with the remedy. */
export function findRuleProblem(spec: TrustRuleSpec): string | undefined {
  const { issuer, claims, role, namespaces } = spec;
  if (!isSecureUrl(issuer) || /[?#@\s]/.test(issuer))
    return "issuer: write the provider's https:// URL as its tokens have it, without a user or a query.";
  if (role === "admin" && namespaces !== undefined)
    return "namespaces: the role admin applies to the whole cluster. Choose deploy or viewer.";
  const pattern = claims.find(({ value }) => value.includes("*"));
  if (pattern !== undefined)
    return `claims: "${pattern.value}" is no valid value of ${pattern.name}, because values are compared exactly. Write one rule for each value.`;
  const chosen = findChosenClaim(spec);
  if (chosen !== undefined)
    return `claims: people can choose their ${chosen} at many providers, and so pass for someone else. Replace it with a group, or with sub.`;
  return findSecretProblem(spec) ?? findOpenness(spec);
}

/** One is too many even beside a group, whose every member could then get the rule's rights. */
export function findChosenClaim({ clientId, claims }: TrustRuleSpec): string | undefined {
  if (clientId === undefined) return undefined;
  return claims.find(({ name }) => chosenClaims.has(name))?.name;
}

/** Anyone can read the secret. At most providers, they could then act as the client itself. */
function findSecretProblem({ issuer, clientId, clientSecret }: TrustRuleSpec): string | undefined {
  if (clientSecret === undefined) return undefined;
  if (clientId === undefined) return "clientSecret: a secret belongs to a client. Add its ID.";
  const { hostname, protocol } = new URL(issuer);
  // An issuer without TLS is on loopback, where no stranger can use the secret.
  if (hostname === google || protocol === "http:") return undefined;
  return `clientSecret: anyone who reaches a node could read it, which only Google allows for. Register a public client at ${issuer}, and leave the secret out.`;
}

function findOpenness({ issuer, clientId, claims }: TrustRuleSpec): string | undefined {
  const problem = `claims: this rule could admit repositories or users of ${issuer} that are not yours.`;
  const known = publicIssuers.get(new URL(issuer).hostname.replace(/\.$/, ""));
  if (known === undefined && clientId !== undefined) {
    if (claims.some(({ name }) => !unspecificClaims.has(name))) return undefined;
    return `${problem} Require a claim that names yours, such as groups or sub.`;
  }
  const { jobs, people = jobs } = known ?? otherIssuer;
  const required = clientId === undefined ? jobs : people;
  if (claims.some(({ name }) => required.includes(name))) return undefined;
  return `${problem} Require the claim ${required.join(" or ")}.`;
}
