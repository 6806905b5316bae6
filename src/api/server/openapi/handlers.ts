import type { Handlers } from "../../contract/contract.ts";
import type { RouteResponse } from "../../contract/routes.ts";

/** The document is made when it is first asked for: that takes every schema, and most daemons never are. */
export function openApiHandlers(backend: {
  facts(): { readonly version: string };
}): Pick<Handlers, "openApi"> {
  let document: Promise<RouteResponse<"openApi">> | undefined;
  const make = async () => (await import("./document.ts")).openApiDocument(backend.facts().version);
  return {
    openApi: () => {
      document ??= make();
      return document;
    },
  };
}
