import { CodedError } from "../../lib/index.ts";
import type { ApiClient } from "./client.ts";

/**
 * The inputs that all deploy steps share. The steps live in `src/client/`, and reach the cluster
 * only through the API.
 */
export type DeployContext = {
  readonly client: Pick<ApiClient, "call" | "upload"> & Partial<Pick<ApiClient, "transport">>;
  /** The base of relative paths. */
  readonly workingDirectory: string;
  /** Locates the home directory and Docker's configuration, and is passed to `docker`. */
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The caller's name for the cluster. `x-context` may match it if the cluster has no name. */
  readonly context?: string | undefined;
  /** Receives progress, warnings and, as `verbatim`, build output, with their line breaks. */
  readonly note: (text: string, options?: { readonly verbatim: boolean }) => void;
  readonly now: () => number;
  readonly signal: AbortSignal;
};

/**
 * A deploy step failed on the client's side.
 * - `usage`: the project is invalid, or a file that it names cannot be read.
 * - `conflict`: the cluster cannot accept the project in its current state.
 * - `failed`: a local tool, such as `docker`, failed.
 */
export class DeployError extends CodedError<"usage" | "conflict" | "failed"> {}
