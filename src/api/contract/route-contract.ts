import type { z } from "zod";

/**
 * The method, path and schemas of one API route. Write `method` and `path` first, as string
 * literals: `io/scan-routes.ts` reads them without evaluating the file.
 */
export type RouteContract = {
  readonly method: "GET" | "POST" | "DELETE";
  /** `:name` stands for a key of `params`. */
  readonly path: string;
  /** One line for the OpenAPI document. */
  readonly summary: string;
  readonly params?: z.ZodType;
  readonly query?: z.ZodType;
  readonly body?: z.ZodType;
  /** Clients ignore unknown fields, so fields can be added but never renamed. */
  readonly response: z.ZodType;
  /** The response is newline-delimited JSON, and `response` describes each line. */
  readonly stream?: true;
  /** Disconnects a client that reads nothing from the stream for this long. */
  readonly stalledMs?: number;
};

/** The routes of one resource, by operation id. */
export type RouteContracts = Readonly<Record<string, RouteContract>>;

export type RouteEndpoint = Pick<RouteContract, "method" | "path">;
