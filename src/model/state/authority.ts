// Token roles and validity, and the identity of the actor behind a request.

import { type NodeId, type TaskId, taskId } from "../../lib/index.ts";
import { type AccountName, userNameOf } from "./accounts/account-name.ts";
import { type Actor, maxActorNameLength } from "./audit-record.ts";
import { findSourceGrant } from "./automation/source-grant.ts";
import type { ClusterState, Token } from "./cluster-state.ts";
import { nodeName } from "./task-name.ts";

/** The token that authorizes a command. Requests over the local socket have none. */
export type TokenAuthority = {
  readonly tokenId: string;
  /** The wall-clock time at which the token must be valid. */
  readonly nowMs: number;
};

/** The sync of a Git source on whose behalf a command is submitted. */
export type SourceAuthority = {
  readonly name: string;
  readonly commit: string;
  /** The generation of the source's record, and the leader's term, when the sync began. */
  readonly generation: number;
  readonly term: number;
};

/** The pod whose service account token authorizes a command. */
export type PodAuthority = { readonly taskId: TaskId };

export type Authority = TokenAuthority | SourceAuthority | PodAuthority;

/** It has the names too, since an exec session may be recorded after its pod is gone. */
type PodAuthor = PodAuthority & { readonly account: AccountName; readonly podName: string };

/** Client roles in ascending order. Each includes the permissions of those before it. */
export const roles = ["viewer", "deploy", "admin"] as const;

/** The permissions of a client token. */
export type Grant = Pick<Token, "namespaces"> & { readonly role: (typeof roles)[number] };

/** Returns undefined for a missing token or a join token. */
export function grantOf(token: Token | undefined): Grant | undefined {
  if (token === undefined || token.role === "node") return undefined;
  const { role, namespaces } = token;
  return { role, ...(namespaces && { namespaces }) };
}

export function formatSourceAuthor({ name, commit, generation, term }: SourceAuthority): string {
  return `source ${name} ${commit} ${generation} ${term}`;
}

export function parseSourceAuthor(author: string): SourceAuthority | undefined {
  const [kind, name = "", commit = "", generation, term] = author.split(" ");
  if (kind !== "source") return undefined;
  return { name, commit, generation: Number(generation), term: Number(term) };
}

export function formatPodAuthor(pod: PodAuthor): string {
  return `pod ${pod.taskId} ${pod.account.namespace} ${pod.account.name} ${pod.podName}`;
}

export function parsePodAuthor(author: string): PodAuthor | undefined {
  const [kind, id = "", namespace = "", name = "", podName = ""] = author.split(" ");
  if (kind !== "pod") return undefined;
  return { taskId: taskId(id), account: { namespace, name }, podName };
}

/** The author of automatic updates. It has one so that they are reviewed and audited. */
export const imageUpdateAuthor = "auto-update";

/** The author of the restores that return the data of a failed release. */
export const dataReturnAuthor = "auto-rollback";

const tokenAuthor = "token ";

/**
 * Formats the author of a request: the token id, which is public, or `local` for the anonymous
 * local socket.
 */
export function formatAuthor(tokenId: string | undefined): string {
  return tokenId === undefined ? "local" : `${tokenAuthor}${tokenId}`;
}

/** The inverse of {@link formatAuthor}. */
export function parseAuthorToken(author: string): string | undefined {
  return author.startsWith(tokenAuthor) ? author.slice(tokenAuthor.length) : undefined;
}

/** In the audit log, it takes the place of the token id. */
const oidcAuthor = "oidc";

/** The author of a request without a token, which has a name once its ID token is verified. */
export function formatOidcAuthor(name = "unverified"): string {
  return `${oidcAuthor} ${name}`;
}

/** What the state machine checks a command of this author against. */
export function authorityOf(
  author: string,
  tokenNow: (tokenId: string) => number,
): Authority | undefined {
  const tokenId = parseAuthorToken(author);
  if (tokenId !== undefined) return { tokenId, nowMs: tokenNow(tokenId) };
  const pod = parsePodAuthor(author);
  return pod ? { taskId: pod.taskId } : parseSourceAuthor(author);
}

/** The namespaces to which the author of a request is limited. Undefined means all. */
export function namespacesOfAuthor(state: ClusterState, author: string): Grant["namespaces"] {
  const source = parseSourceAuthor(author);
  if (source !== undefined) return findSourceGrant(state, source.name).namespaces;
  const pod = parsePodAuthor(author);
  if (pod !== undefined) return [pod.account.namespace];
  const tokenId = parseAuthorToken(author);
  if (tokenId === undefined) return undefined;
  const grant = grantOf(state.tokens.get(tokenId));
  return grant === undefined ? [] : grant.namespaces;
}

/** The origin of a request, as known to the node that received it. */
export type ActorOrigin = {
  /** See {@link formatAuthor}, {@link formatPodAuthor} and {@link formatSourceAuthor}. */
  readonly author: string;
  /** The client's IP address, if the request came over the network. */
  readonly from?: string | undefined;
  /** For a queued change, the wall-clock time at which it was requested. */
  readonly queuedAtMs?: number | undefined;
};

/**
 * Builds the actor for an audit record. It copies the current names, since the record outlives the
 * token and the node.
 */
export function resolveActor(
  state: ClusterState,
  origin: ActorOrigin & { readonly self: NodeId },
): Actor {
  const { self, author, from, queuedAtMs } = origin;
  const { tokenId, tokenName } = identifyAuthor(state, author);
  const source = parseSourceAuthor(author);
  return {
    node: nodeName(state, self),
    ...(source && { source: { name: source.name, commit: source.commit } }),
    ...(tokenId !== undefined && { tokenId }),
    ...(tokenName !== undefined && { tokenName }),
    ...([imageUpdateAuthor, dataReturnAuthor].includes(author) && { tokenName: author }),
    ...(from !== undefined && { from }),
    ...(queuedAtMs !== undefined && { queuedAtMs }),
  };
}

function identifyAuthor(state: ClusterState, author: string): Pick<Actor, "tokenId" | "tokenName"> {
  const pod = parsePodAuthor(author);
  if (pod !== undefined) {
    const tokenId = userNameOf(pod.account).slice(0, maxActorNameLength);
    return { tokenId, tokenName: `pod/${pod.podName}` };
  }
  if (author.startsWith(`${oidcAuthor} `))
    return { tokenId: oidcAuthor, tokenName: author.slice(oidcAuthor.length + 1) };
  const tokenId = parseAuthorToken(author);
  return { tokenId, tokenName: state.tokens.get(tokenId ?? "")?.name };
}

/** Why a token does not allow API requests. */
export type TokenRefusal = {
  readonly summary: string;
  /** Whether the holder may be able to create a new token. */
  readonly mayBeAdmin?: boolean;
};

/**
 * Returns why a previously valid client token is now refused, or undefined if it is still valid.
 */
export function checkTokenValidity(
  token: Token | undefined,
  nowMs: number,
): TokenRefusal | undefined {
  if (token === undefined) return { summary: "The token was revoked.", mayBeAdmin: true };
  if (token.role === "node")
    return { summary: "This is a join token. It does not grant API access.", mayBeAdmin: true };
  if (token.expiresAtMs > nowMs) return undefined;
  return token.role === "viewer" || token.role === "deploy"
    ? { summary: "The token has expired. Ask an admin for a new one." }
    : { summary: "The token has expired.", mayBeAdmin: true };
}

const tokenRemedy =
  "Set SKEIN_TOKEN to a token with the lowest ROLE that you need (viewer, deploy or admin), created on a member with: `skein --context local token create --role ROLE`";

/** Clients that do not use SKEIN_TOKEN show `details.summary` with a remedy of their own. */
export function describeTokenRefusal({ summary, mayBeAdmin }: TokenRefusal) {
  const message = mayBeAdmin ? `${summary} ${tokenRemedy}` : summary;
  return { message, reason: "token_refused", details: { summary } } as const;
}
