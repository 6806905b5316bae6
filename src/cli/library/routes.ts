import type { z } from "zod";
import type { RouteName, RouteResponse } from "../../api/contract/index.ts";
import type { Contracts } from "../../api/contract/routes.ts";

type Input<Contract, Part extends string> =
  Contract extends Record<Part, infer Schema> ? z.input<Schema> : undefined;

/** In the package, `scripts/library-types.ts` has spelt this out: its users have no zod. */
export type Routes = {
  readonly [Name in RouteName]: {
    readonly request: {
      readonly [Part in "params" | "query" | "body"]?: Input<Contracts[Name], Part>;
    };
    readonly answer: RouteResponse<Name>;
    readonly isStream: Contracts[Name] extends { readonly stream: true } ? true : false;
  };
};
