// Serves the Kubernetes API to a client in the daemon's own process.

import { Readable } from "node:stream";
import type { ApiTransport } from "../../../api/client/client.ts";
import { hideOtherNamespaces } from "../../../api/server/rbac/redaction.ts";
import { TokenScope } from "../../../api/server/rbac/scope.ts";
import { Cell } from "../../../lib/index.ts";
import type { ClusterState } from "../../../model/state/index.ts";
import { toStatusError } from "../api/errors.ts";
import { jsonReply } from "../api/request.ts";
import { createRouter } from "../api/router.ts";
import type { Backend } from "../backend.ts";
import { Findings } from "../findings.ts";
import type { Caller } from "../resource.ts";
import { createBackend } from "./create-api.ts";
import type { KubernetesDeps } from "./deps.ts";
import { createResources } from "./resources.ts";

export type LocalTransport = ApiTransport & Disposable & { state(): ClusterState };

/** With `isDryRun` nothing is committed, but each request sees the writes of those before it. */
export function openLocalTransport(
  deps: KubernetesDeps,
  caller: Caller,
  { isDryRun }: { readonly isDryRun: boolean },
): LocalTransport {
  const lifetime = new AbortController();
  const real = createBackend({ ...deps, signal: lifetime.signal });
  const backend = isDryRun ? forkBackend(real) : real;
  const route = createRouter(backend, createResources(deps), new Map());
  const redact = <T>(value: T) =>
    hideOtherNamespaces(new TokenScope(caller.grant, backend.view()), value);
  return {
    async send({ method, path: url, body, contentType = "" }) {
      caller.signal.throwIfAborted();
      const [path = "", search] = url.split("?");
      const query = new URLSearchParams(search);
      if (isDryRun) query.set("dryRun", "All");
      const findings = new Findings();
      const reply = await route({
        method,
        path: path.split("/").filter(Boolean).map(decodeURIComponent),
        query,
        header: (name) => (name === "content-type" ? contentType : ""),
        body: async () => Buffer.from(typeof body === "string" ? body : ""),
        caller,
        findings,
      }).catch((error: unknown) => {
        caller.signal.throwIfAborted();
        const status = redact(toStatusError(error).toStatus());
        return jsonReply(status, status.code);
      });
      return {
        status: reply?.status ?? 200,
        lines: Readable.from(reply?.body ?? ""),
        warnings: redact([...findings.warnings]).map((text) => `299 - ${JSON.stringify(text)}`),
      };
    },
    state: () => backend.view().state,
    [Symbol.dispose]: () => lifetime.abort(),
  };
}

function forkBackend(backend: Backend): Backend {
  const state = new Cell(backend.view().state);
  return {
    ...backend,
    state,
    view: () => ({ ...backend.view(), state: state.get() }),
    onDryRun: (next) => state.set(next),
  };
}
