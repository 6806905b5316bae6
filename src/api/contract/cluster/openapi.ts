// API contract for the route that serves the OpenAPI document.

import { z } from "zod";
import type { RouteContracts } from "../route-contract.ts";

export const routes = {
  openApi: {
    method: "GET",
    path: "/v1/openapi.json",
    summary: "Get this OpenAPI document",
    response: z.looseObject({ openapi: z.string() }),
  },
} as const satisfies RouteContracts;
