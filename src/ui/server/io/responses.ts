// Writes JSON and error responses for browsers.

import type { ServerResponse } from "node:http";
import { createProblem, type ProblemCode } from "../../../api/contract/index.ts";

/** API responses must never be cached, or sniffed as HTML. */
export const dataHeaders = {
  "content-type": "application/json",
  "cache-control": "no-store",
  "x-content-type-options": "nosniff",
} as const;

export function sendJson(response: ServerResponse, value: unknown): void {
  response.writeHead(200, dataHeaders).end(JSON.stringify(value));
}

export function sendProblem(response: ServerResponse, code: ProblemCode, detail: string): void {
  const problem = createProblem(code, detail);
  response
    .writeHead(problem.status, { ...dataHeaders, "content-type": "application/problem+json" })
    .end(JSON.stringify(problem));
}
