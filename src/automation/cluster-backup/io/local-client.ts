import type { AnyHandler } from "../../../api/server/handler.ts";
import type { BackupContext } from "../../../client/backup/context.ts";
import type { Abortable } from "../../../lib/index.ts";
import { assert } from "../../../lib/index.ts";
import type { NodeContext } from "../../../node/context.ts";

type Client = BackupContext["client"];

/** Calls this node's handlers directly. Through the API, each backup would fill the audit log. */
export function createLocalClient(
  handlers: ReadonlyMap<string, AnyHandler>,
  content: NodeContext["content"],
): Client {
  const call = async (name: string, request: Abortable) => {
    const handler = handlers.get(name);
    assert(handler !== undefined, `the route ${name} has a handler`);
    const defaults = { params: {}, query: {}, author: "backup" };
    return await handler.handle({ ...defaults, ...request });
  };
  return {
    call: call as Client["call"],
    async *download(blob, options) {
      await content.fetch(blob, options);
      yield* content.read(blob.digest);
    },
  };
}
