import { lazy } from "../../../../lib/lazy.ts";
import type { RouteResponse } from "../../../contract/routes.ts";
import { keepMessages } from "../../../views/redact.ts";
import { bindHandlers, type Handlers } from "../../handler.ts";
import { anyRequest, unfiltered } from "../../rbac/checks.ts";

type Deps = { readonly document: () => Promise<RouteResponse<"openApi">> };

export const openApiHandlers: Handlers<"openapi", Deps> = {
  openApi: {
    permission: { role: "viewer", authorize: anyRequest, filter: unfiltered, redact: keepMessages },
    handle: (_, { document }) => document(),
  },
};

/** Adds the route that serves the OpenAPI document, which is built on the first request. */
export function withOpenApi(handlers: Omit<Handlers, "openApi">, version: string): Handlers {
  const document = lazy(async () => (await import("./document.ts")).openApiDocument(version, all));
  const all: Handlers = { ...handlers, ...bindHandlers(openApiHandlers, { document }) };
  return all;
}
