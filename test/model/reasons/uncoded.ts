import { type ApiError, parseProblem } from "../../../src/api/contract/problem.ts";

/** A failure, pending reason or warning for tests in which its code does not matter. */
export function uncoded(message: string) {
  return { reason: "unknown", message, details: {} } as const;
}

/** The error that a client makes of a problem document without `reason`, as 0.2 sends it. */
export function uncodedProblem(code: string, detail: string): ApiError {
  return parseProblem(409, JSON.stringify({ code, detail }));
}
