// The scope of a non-admin token: the namespaces and resources that it may access.

import type { Ownership } from "../../../model/state/admission/resource.ts";
import { Tenant } from "../../../model/state/admission/tenant.ts";
import type { Grant } from "../../../model/state/index.ts";
import { ApiError } from "../../contract/problem.ts";
import type { Facts } from "../../views/views-of-state.ts";

/** An RBAC denial. Its message quotes only the client's own input, so it is not redacted. */
export class Refusal extends ApiError {
  constructor(message: string) {
    super("forbidden", message);
  }
}

/** A token's permissions, evaluated against one snapshot of the cluster. */
export class Scope extends Tenant {
  readonly facts: Facts;
  readonly seesValues: boolean;

  constructor(grant: Grant, facts: Facts, discovered: readonly Ownership[] = []) {
    super(grant, facts.state, discovered);
    this.facts = facts;
    this.seesValues = grant.role !== "viewer";
  }

  /** Does not reveal whether the namespace exists. @throws ForbiddenError */
  need(namespace: string | undefined): void {
    if (namespace === undefined || this.has(namespace)) return;
    throw this.refusal(`not for "${namespace}"`);
  }

  refusal(rest: string): Refusal {
    return new Refusal(this.describeLimit(rest));
  }
}
