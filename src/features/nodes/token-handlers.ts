import type { CreatedToken } from "../../api/contract/cluster/tokens.ts";
import type { Asking, Handlers, RouteRequest } from "../../api/contract/contract.ts";
import { ApiError } from "../../api/contract/problem.ts";
import type { RouteName } from "../../api/contract/routes.ts";
import { tokenView } from "../../api/views/token-view.ts";
import type { Facts } from "../../api/views/views-of-state.ts";
import { timeText } from "../../lib/time-text.ts";
import { type Command, compareText, type Token, tokenIdOf } from "../../model/state/index.ts";

type WantedToken = Pick<Token, "role" | "name" | "namespaces"> & {
  readonly ttlMs: number;
  readonly uses?: number;
};

/** What the handlers of tokens need of the daemon. */
export interface TokensBackend {
  facts(): Facts;
  /** By which tokens end, ms. */
  tokenNow(tokenId: string): number;
  createToken(
    wanted: WantedToken,
    options: Partial<Asking> & { readonly signal: AbortSignal },
  ): Promise<CreatedToken>;
}

export function tokenHandlers(
  backend: TokensBackend,
  submit: (command: Command, request: Asking) => Promise<number>,
): Pick<Handlers, RouteName<"tokens">> {
  return {
    createToken: async ({ body, author, from, signal }) =>
      await backend.createToken(wantedToken(body), { author, from, signal }),
    listTokens: async () =>
      [...backend.facts().state.tokens.values()].map((token) =>
        tokenView(token, backend.tokenNow(token.id)),
      ),
    revokeToken: async (request) => ({
      index: await submit({ kind: "revoke_token", tokenId: request.params.id }, request),
    }),
    whoami: async ({ author }) => {
      const tokenId = tokenIdOf(author);
      if (tokenId === undefined) {
        return { role: "admin", namespaces: null, tokenId: null, name: null, expiresAt: null };
      }
      const token = backend.facts().state.tokens.get(tokenId);
      if (token === undefined || token.role === "node") {
        throw new ApiError("unauthorized", "The token was revoked.");
      }
      const { role, namespaces, name = null, expiresAtMs } = token;
      const expiresAt = timeText(expiresAtMs);
      return { role, namespaces: namespaces ? [...namespaces] : null, tokenId, name, expiresAt };
    },
  };
}

function wantedToken(body: RouteRequest<"createToken">["body"]): WantedToken {
  const { role, ttlMs, uses, name, namespaces } = body;
  if (role !== "node" && uses !== undefined) {
    throw new ApiError("invalid", "uses: it counts machines that join, and no questions.");
  }
  if (namespaces !== undefined && (role === "node" || role === "admin")) {
    throw new ApiError(
      "invalid",
      `namespaces: a token of the role ${role} is for the whole cluster. Choose deploy or viewer.`,
    );
  }
  return {
    role,
    ttlMs,
    ...(uses !== undefined && { uses }),
    ...(name !== undefined && { name }),
    ...(namespaces && { namespaces: [...new Set(namespaces)].sort(compareText) }),
  };
}
