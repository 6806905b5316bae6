// API contract for the ownership of cluster-wide resources by namespaces.

import { z } from "zod";
import { ownershipSchema, resourceSchema } from "../../../model/state/admission/owner-commands.ts";
import { committedSchema } from "../common/changes.ts";
import { namespaceName } from "../common/names.ts";
import type { RouteContracts } from "../route-contract.ts";

export const routes = {
  listOwners: {
    method: "GET",
    path: "/v1/owners",
    summary: "List the volumes, secrets, networks, images, ports and names that namespaces own",
    query: z.object({ namespace: namespaceName.optional() }),
    response: z.array(ownershipSchema.extend({ usedBy: z.array(z.string()) })),
  },
  setOwners: {
    method: "POST",
    path: "/v1/owners",
    summary: "Assign resources to namespaces; a null namespace reserves one for admins",
    body: z.strictObject({
      owners: z
        .array(ownershipSchema.extend({ namespace: namespaceName.nullable() }).strict())
        .max(1_000),
      /** From a backup: the namespaces in which a deploy token or Git source has published ports. */
      restrictedNamespaces: z.array(namespaceName).max(50_000).optional(),
    }),
    response: committedSchema,
  },
  releaseOwner: {
    method: "POST",
    path: "/v1/owners/release",
    summary: "Release an unused resource, so that another namespace can claim it",
    body: resourceSchema.strict(),
    response: committedSchema,
  },
} as const satisfies RouteContracts;
