import {
  ApiError,
  type Door,
  keyHeader,
  problemFrom,
  proofText,
  sessionPath,
} from "../../../api/contract/index.ts";

/** Of the page's origin, port included. The key is half of a session; a cookie is the other. */
const keyName = "skein-key";

export function storedKey(): string | undefined {
  return localStorage.getItem(keyName) ?? undefined;
}

export async function findDoor(): Promise<Door> {
  return await ask<Door>("GET", {});
}

/**
 * With what ends the address that `skein ui --web` prints. It is taken out of the address first.
 * Resolves with the session's key; undefined where the address has no ticket.
 */
export async function signInWithTicket(): Promise<string | undefined> {
  const ticket = /^#ticket=([\w-]+)$/.exec(location.hash)?.[1];
  if (ticket === undefined) return undefined;
  history.replaceState(history.state, "", "/");
  return await signIn(ticket);
}

/** The token stays in the browser, and is not kept: the machine gets a proof of it (decision 16). */
export async function signInWithToken(text: string, nodeId: string): Promise<string> {
  const { tokenId, secret } = read(text.trim());
  // Tokens of older clusters are known by their hash alone: they have to be told.
  const isKey = secret.length === 43;
  const proof = isKey ? await sign(secret, proofText(tokenId, nodeId)) : secret;
  return await signIn(`${tokenId}.${proof}`);
}

export async function signOut(): Promise<void> {
  const key = storedKey() ?? "";
  localStorage.removeItem(keyName);
  // Without the key, the cookie opens nothing: it is over also where the machine does not answer.
  await ask("DELETE", { [keyHeader]: key }).catch(() => undefined);
}

async function signIn(bearer: string): Promise<string> {
  const { key } = await ask<{ key: string }>("POST", { authorization: `Bearer ${bearer}` });
  localStorage.setItem(keyName, key);
  return key;
}

async function ask<Answer>(method: string, headers: Record<string, string>): Promise<Answer> {
  const response = await fetch(sessionPath, { method, headers }).catch((cause: unknown) => {
    throw new ApiError("unreachable", `${location.host} does not answer.`, { cause });
  });
  if (!response.ok) throw problemFrom(response.status, await response.text());
  return (await response.json()) as Answer;
}

/** As `transport/token.ts` writes it. */
function read(text: string): { readonly tokenId: string; readonly secret: string } {
  try {
    const [, encoded = ""] = /^skein1_([\w-]+)$/.exec(text) ?? [];
    const [, , tokenId, secret] = JSON.parse(decoded(encoded)) as readonly unknown[];
    if (typeof tokenId === "string" && typeof secret === "string") return { tokenId, secret };
  } catch {
    // Told below.
  }
  throw new ApiError(
    "invalid",
    "This is not a whole token. One begins with skein1_ and has no spaces: copy it again.",
  );
}

async function sign(secret: string, text: string): Promise<string> {
  const { subtle } = crypto;
  // RFC 8410: an Ed25519 private key follows.
  const pkcs8 = decoded("MC4CAQAwBQYDK2VwBCIEIA") + decoded(secret);
  const bytes = Uint8Array.from(pkcs8, (each) => each.charCodeAt(0));
  const key = await subtle.importKey("pkcs8", bytes, "Ed25519", false, ["sign"]);
  const signature = await subtle.sign("Ed25519", key, new TextEncoder().encode(text));
  const base64 = btoa(String.fromCharCode(...new Uint8Array(signature)));
  return base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
}

/** One character for each octet. */
function decoded(base64url: string): string {
  return atob(base64url.replaceAll("-", "+").replaceAll("_", "/"));
}
