import type { z } from "zod";
import type { RouteName, RouteResponse, routes } from "../../api/contract/index.ts";

type Input<Schema> = Schema extends z.ZodType ? z.input<Schema> : undefined;

/** In the package, `scripts/library-types.ts` has spelt this out: its users have no zod. */
export type Routes = {
  readonly [Name in RouteName]: {
    readonly request: {
      readonly [Part in "params" | "query" | "body"]?: Input<(typeof routes)[Name][Part]>;
    };
    readonly answer: RouteResponse<Name>;
    readonly isStream: (typeof routes)[Name] extends { readonly stream: true } ? true : false;
  };
};
