// Finds the tokens that would outlive a revoked one, although its holder has seen them.

import type { TokenView } from "../../../api/contract/index.ts";
import type { Session } from "../../session/session.ts";

const tokenObjectPrefix = "token/";

/**
 * Lists the valid tokens that were created with one of `ids`, also indirectly. A token does not
 * record its creator, so this knows only what the audit log still has.
 */
export async function listCreatedTokens(
  { client, signal }: Session,
  ids: readonly string[],
): Promise<readonly TokenView[]> {
  const query = { action: "create", object: "", limit: 10_000 };
  const created = new Set<string>();
  let creators = ids;
  while (creators.length > 0) {
    const by = creators.join(",");
    const { records } = await client.call("listAudit", { query: { ...query, by }, signal });
    creators = records
      .filter(({ object }) => object.startsWith(tokenObjectPrefix))
      .map(({ object }) => object.slice(tokenObjectPrefix.length))
      .filter((id) => !created.has(id) && !ids.includes(id));
    for (const id of creators) created.add(id);
  }
  if (created.size === 0) return [];
  const tokens = await client.call("listTokens", { signal });
  return tokens.filter(({ id, status }) => created.has(id) && status === "valid");
}

export function describeCreatedTokens(tokens: readonly TokenView[]): string {
  const lines = tokens.map(({ id, role, name }) => `  ${id} (${name ? `${name}, ` : ""}${role})\n`);
  const ids = tokens.map(({ id }) => id).join(" ");
  return `warning: a revoked token has created these, and they stay valid:\n${lines.join("")}If its holder may have kept them, replace them, and then: skein token revoke ${ids}\n`;
}
