// Signs the browser in with a ticket or a token, and stores the session key.

import {
  ApiError,
  keyHeader,
  parseProblem,
  type SignInMethod,
  sessionPath,
  tokenProofPayload,
} from "../../../api/contract/index.ts";
import { throwUnreachable } from "./fetch-transport.ts";

/**
 * Local storage is scoped to the origin, including the port. A session needs this key and a cookie.
 */
const keyName = "skein-key";

export function storedKey(): string | undefined {
  return localStorage.getItem(keyName) ?? undefined;
}

export async function fetchAuthMethod(): Promise<SignInMethod> {
  return await requestSession<SignInMethod>("GET", {});
}

/**
 * Signs in with the ticket in a `skein ui --web` URL, after removing it from the address bar.
 * Resolves with the session key, or undefined if there is no ticket.
 */
export async function signInWithTicket(): Promise<string | undefined> {
  const ticket = /^#ticket=([\w-]+)$/.exec(location.hash)?.[1];
  if (ticket === undefined) return undefined;
  history.replaceState(history.state, "", "/");
  return await signIn(ticket);
}

/**
 * The token is neither sent nor stored: the node receives a signature made with it.
 * See docs/design/security.md#client-tokens.
 */
export async function signInWithToken(text: string, nodeId: string): Promise<string> {
  const { tokenId, secret } = parseToken(text.trim());
  // Older clusters know a token only by its hash, so its secret has to be sent.
  const isKey = secret.length === 43;
  const proof = isKey ? await sign(secret, tokenProofPayload(tokenId, nodeId)) : secret;
  return await signIn(`${tokenId}.${proof}`);
}

export async function signOut(): Promise<void> {
  const key = storedKey() ?? "";
  localStorage.removeItem(keyName);
  // The cookie is useless without the key, so the session ends even if this request fails.
  await requestSession("DELETE", { [keyHeader]: key }).catch(() => undefined);
}

async function signIn(bearer: string): Promise<string> {
  const { key } = await requestSession<{ key: string }>("POST", {
    authorization: `Bearer ${bearer}`,
  });
  localStorage.setItem(keyName, key);
  return key;
}

async function requestSession<Result>(
  method: string,
  headers: Record<string, string>,
): Promise<Result> {
  const response = await fetch(sessionPath, { method, headers }).catch(throwUnreachable());
  if (!response.ok) throw parseProblem(response.status, await response.text());
  return (await response.json()) as Result;
}

/** Parses the format of `transport/token.ts`. */
function parseToken(text: string): { readonly tokenId: string; readonly secret: string } {
  try {
    const [, encoded = ""] = /^skein1_([\w-]+)$/.exec(text) ?? [];
    const [, , tokenId, secret] = JSON.parse(decodeBase64Url(encoded)) as readonly unknown[];
    if (typeof tokenId === "string" && typeof secret === "string") return { tokenId, secret };
  } catch {
    // Reported below.
  }
  throw new ApiError(
    "invalid",
    "The token is incomplete or malformed. Copy it again: it starts with skein1_ and has no spaces.",
  );
}

async function sign(secret: string, text: string): Promise<string> {
  const { subtle } = crypto;
  // The PKCS #8 prefix of an Ed25519 private key (RFC 8410).
  const pkcs8 = decodeBase64Url("MC4CAQAwBQYDK2VwBCIEIA") + decodeBase64Url(secret);
  const bytes = Uint8Array.from(pkcs8, (each) => each.charCodeAt(0));
  const key = await subtle.importKey("pkcs8", bytes, "Ed25519", false, ["sign"]);
  const signature = await subtle.sign("Ed25519", key, new TextEncoder().encode(text));
  const base64 = btoa(String.fromCharCode(...new Uint8Array(signature)));
  return base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** Returns one character per byte. */
function decodeBase64Url(base64url: string): string {
  return atob(base64url.replaceAll("-", "+").replaceAll("_", "/"));
}
