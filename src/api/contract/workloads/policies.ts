// API contract for admission policies.

import { z } from "zod";
import { isImagePattern, localImagesPattern } from "../../../model/spec/images/image-pattern.ts";
import { policySchemas } from "../../../model/state/automation/policy.ts";
import { committedSchema } from "../common/changes.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";
import { quotesInput } from "../validation-errors.ts";

const params = z.object({
  name: z
    .string()
    .regex(
      /^[a-z0-9][a-z0-9._-]{0,62}$/,
      "must have at most 63 lower-case letters, digits, dots, dashes and underscores",
    ),
});

const submittedSchema = policySchemas.spec
  .extend({
    namespace: namespaceName.optional(),
    exemptNamespaces: z.array(namespaceName).max(200).optional(),
  })
  .superRefine(
    ({ mode: _mode, rescanMs: _rescan, namespace, exemptNamespaces, ...rules }, context) => {
      const refuse = (message: string) =>
        context.addIssue({ code: "custom", message, ...quotesInput });
      if (!Object.values(rules).some(Boolean)) refuse("the policy has no rule. Add one");
      if (namespace && exemptNamespaces)
        refuse("only a policy of the whole cluster can exempt namespaces. Omit one of the two");
      const registries = rules.registries?.filter((each) => each !== localImagesPattern) ?? [];
      for (const pattern of [...registries, ...(rules.signature?.images ?? [])])
        if (!isImagePattern(pattern))
          refuse(
            `"${pattern}" is not a registry with an optional path. Write it like ghcr.io/acme or docker.io/library/nginx`,
          );
    },
  );

const violationSchema = z.object({
  policy: z.string(),
  mode: policySchemas.spec.shape.mode,
  object: z.object({ kind: z.string(), namespace: z.string(), name: z.string() }),
  /** `registries`, `privileged`, `host-mounts`, `non-root`, `limits`, `signature` or `scanner`. */
  rule: z.string(),
  /** The rule could not be checked, as when the scanner is down. */
  isUndecided: z.boolean(),
  cause: z.string(),
  remedy: z.string(),
});

export type PolicyViolation = z.infer<typeof violationSchema>;

export const routes = {
  listPolicies: {
    method: "GET",
    path: "/v1/policies",
    summary: "List the admission policies, or those that apply to a namespace",
    query: z.object({ namespace: namespaceName.optional() }),
    response: z.array(
      z.object({
        name: z.string(),
        spec: policySchemas.spec.loose(),
        /** When the last complete rescan began, and what it found. */
        scannedAt: z.string().nullable(),
        findings: policySchemas.status.shape.findings,
      }),
    ),
  },
  setPolicy: {
    method: "POST",
    path: "/v1/policies/:name",
    summary: "Create or replace an admission policy, and list the services that violate it",
    params,
    body: z.strictObject({
      spec: submittedSchema,
      /** The bearer token of an HTTP scanner. */
      scannerToken: z
        .string()
        .max(8_192)
        .regex(/^[!-~]+$/, "must be one word")
        .optional(),
      /** Stores nothing, and checks neither signatures nor with the scanner. */
      dryRun: z.boolean().default(false),
    }),
    response: committedSchema.extend({ violations: z.array(violationSchema) }),
  },
  removePolicy: {
    method: "DELETE",
    path: "/v1/policies/:name",
    summary: "Remove an admission policy",
    params,
    response: committedSchema,
  },
  listPolicyViolations: {
    method: "GET",
    path: "/v1/policy-violations",
    summary: "Check the deployed services against the admission policies",
    query: z.object({ namespace: namespaceName.optional() }),
    response: z.array(violationSchema),
  },
} as const satisfies RouteContracts;
