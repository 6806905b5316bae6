// API handlers for trust rules and the token exchange. The rest of the feature loads on first use.

import type { Provider } from "../../../api/contract/cluster/oidc.ts";
import { ApiError } from "../../../api/contract/problem.ts";
import { commit } from "../../../api/server/commit.ts";
import { bindHandlers, type Handlers } from "../../../api/server/handler.ts";
import { abortOnDispose } from "../../../lib/index.ts";
import { lazy } from "../../../lib/lazy.ts";
import { automationsOf } from "../../../model/state/automation/records.ts";
import type { NodeContext } from "../../../node/context.ts";
import { findFingerprint } from "../../../node/pki/client-trust.ts";
import type { ExchangeDeps, TokenExchange } from "./token-exchange.ts";

type Deps = Pick<NodeContext, "state" | "trust" | "submit"> & {
  readonly loadExchange: () => Promise<TokenExchange>;
};

const kind = "trustRule";

export function startOidc(context: Omit<ExchangeDeps, "signal"> & Pick<NodeContext, "resources">) {
  const signal = abortOnDispose(context.resources);
  const loadExchange = lazy(async () => {
    const { TokenExchange } = await import("./token-exchange.ts");
    return new TokenExchange({ ...context, signal });
  });
  return { handlers: bindHandlers(oidcHandlers, { ...context, loadExchange }) };
}

export const oidcHandlers: Handlers<"oidc", Deps> = {
  listTrustRules: {
    permission: { role: "admin" },
    handle: async (_, deps) => ({
      fingerprint: findFingerprint(deps),
      rules: automationsOf(deps.state.get(), kind).map(({ name, spec }) => ({ name, ...spec })),
    }),
  },
  setTrustRule: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit }) => {
      const { findRuleProblem } = await import("../check-rule.ts");
      const problem = findRuleProblem(request.body);
      if (problem !== undefined) throw new ApiError("invalid", problem);
      const record = { kind, name: request.params.name, spec: request.body } as const;
      return { index: await commit(submit, { kind: "put_automation", record }, request) };
    },
  },
  removeTrustRule: {
    permission: { role: "admin" },
    audit: "raft-log",
    handle: async (request, { submit }) => {
      const record = { kind, name: request.params.name } as const;
      return { index: await commit(submit, { kind: "remove_automation", record }, request) };
    },
  },
  listProviders: {
    permission: { role: "anyone" },
    handle: async (_, { state }) => {
      const providers = new Map<string, Provider>();
      // Of the rules that share a client, the one that was last given a secret provides it.
      const rules = automationsOf(state.get(), kind).toSorted(
        (a, b) => a.generation - b.generation,
      );
      for (const { spec } of rules) {
        const { issuer, clientId } = spec;
        if (clientId === undefined) continue;
        const key = `${issuer} ${clientId}`;
        const clientSecret = spec.clientSecret ?? providers.get(key)?.clientSecret;
        providers.set(key, { issuer, clientId, clientSecret });
      }
      return [...providers.values()];
    },
  },
  exchangeToken: {
    permission: { role: "anyone" },
    audit: "raft-log",
    handle: async ({ body, author, from, signal }, { state, loadExchange }) => {
      // A stranger must not make a cluster without rules load code or write to its audit log.
      if (automationsOf(state.get(), kind).length === 0) {
        const message = "This cluster has no trust rule. Ask an admin for one, or for a token.";
        throw new ApiError("unauthorized", message, { reason: "id_token_refused" });
      }
      return await (await loadExchange()).exchange(body.idToken, { author, from, signal });
    },
  },
};
