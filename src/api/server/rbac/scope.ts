// The scope of a non-admin token: the namespaces and resources that it may access.

import type { Ownership } from "../../../model/state/admission/resource.ts";
import { Tenant } from "../../../model/state/admission/tenant.ts";
import type { Grant } from "../../../model/state/index.ts";
import { ApiError } from "../../contract/problem.ts";
import type { ClusterFacts } from "../../views/service-views.ts";

/** An RBAC denial. Its message quotes only the client's own input, so it is not redacted. */
export class ForbiddenError extends ApiError {
  constructor(message: string) {
    super("forbidden", message);
  }
}

/** A token's permissions, evaluated against one snapshot of the cluster. */
export class TokenScope extends Tenant {
  readonly facts: ClusterFacts;
  readonly canReadValues: boolean;

  constructor(grant: Grant, facts: ClusterFacts, discovered: readonly Ownership[] = []) {
    super(grant, facts.state, discovered);
    this.facts = facts;
    this.canReadValues = grant.role !== "viewer";
  }

  /** Does not reveal whether the namespace exists. @throws ForbiddenError */
  requireNamespace(namespace: string | undefined): void {
    if (namespace === undefined || this.has(namespace)) return;
    throw this.forbidden(`not for "${namespace}"`);
  }

  forbidden(rest: string): ForbiddenError {
    return new ForbiddenError(
      `${this.describeLimit(rest)} Ask an admin for a token that covers it.`,
    );
  }
}
