import type { z } from "zod";
import type { RouteName, RouteResponse } from "../../api/contract/index.ts";
import type { Contracts } from "../../api/contract/routes.ts";

type Input<Contract, Part extends string> =
  Contract extends Record<Part, infer Schema> ? z.input<Schema> : undefined;

/**
 * The request and response (`answer`) types of each route. `scripts/library-types.ts` expands them
 * for the package, so that its users need no zod.
 */
export type Routes = {
  readonly [Name in RouteName]: {
    readonly request: {
      readonly [Part in "params" | "query" | "body"]?: Input<Contracts[Name], Part>;
    };
    readonly answer: RouteResponse<Name>;
    readonly isStream: Contracts[Name] extends { readonly stream: true } ? true : false;
  };
};
