import type { ApiClient } from "../../../api/client/client.ts";
import type { DeployContext } from "../../../api/client/deploy-context.ts";
import { loadContract } from "../../../api/contract/io/route-index.ts";
import { ApiError } from "../../../api/contract/problem.ts";
import type { RouteName } from "../../../api/contract/routes.ts";
import { formatValidationError } from "../../../api/contract/validation-errors.ts";
import { type RecordAudit, withAuditLog } from "../../../api/server/audit.ts";
import { handlerEntries } from "../../../api/server/handler.ts";
import { type DiscoverOwners, Guard } from "../../../api/server/rbac/guard.ts";
import { type Abortable, assert } from "../../../lib/index.ts";
import type { Grant } from "../../../model/state/index.ts";
import type { NodeContext } from "../../../node/context.ts";
import type { FactsSource } from "../../../node/facts.ts";

export type ClientDeps = FactsSource & {
  readonly content: Pick<NodeContext["content"], "put">;
  readonly handlers: object;
  readonly recordAudit: RecordAudit;
  readonly discoverOwners: DiscoverOwners;
};

type Client = DeployContext["client"] & Pick<ApiClient, "stream">;
type Part = "params" | "query" | "body";

/** Calls this node's handlers with the validation, RBAC and audit log of a remote request. */
export function createLocalClient(
  deps: ClientDeps,
  { author, grant }: { readonly author: string; readonly grant: Grant },
): Client {
  const handlers = new Map(handlerEntries(deps.handlers));
  const call = async (name: RouteName, input: Partial<Record<Part, unknown>> & Abortable) => {
    const { signal } = input;
    const handler = handlers.get(name);
    assert(handler !== undefined, `the route ${name} has a handler`);
    const contract = await loadContract(name);
    signal.throwIfAborted();
    const parse = (part: Part) => {
      // As on the wire, undefined fields are dropped.
      const parsed = contract[part]?.safeParse(JSON.parse(JSON.stringify(input[part] ?? {})));
      if (parsed?.error) throw new ApiError("invalid", formatValidationError(parsed.error));
      return parsed?.data ?? {};
    };
    const request = {
      params: parse("params"),
      query: parse("query"),
      body: parse("body"),
      author,
      signal,
    };
    const audited = withAuditLog(handler, deps.recordAudit);
    if (grant.role === "admin") return await audited.handle(request);
    const guard = new Guard(grant, deps.facts, deps.discoverOwners);
    return await guard.call(audited, request);
  };
  async function* stream(...request: Parameters<typeof call>) {
    yield* (await call(...request)) as AsyncIterable<unknown>;
  }
  return {
    call: call as Client["call"],
    stream: stream as Client["stream"],
    async upload(expected, bytes, { signal }) {
      await deps.content.put(bytes, { expected, signal });
    },
  };
}
