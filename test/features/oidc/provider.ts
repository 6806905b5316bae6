// A real OpenID Connect provider on loopback, and a person who signs in there.

import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import { exportJWK, generateKeyPair } from "jose";
import Provider, { type Adapter, type AdapterPayload } from "oidc-provider";
import type { TestScope } from "../../e2e/directory.ts";

export const clientId = "skein";

const hourSeconds = 3_600;
const fortnightSeconds = 14 * 24 * hourSeconds;

export async function startProvider(t: Pick<TestScope, "teardown">, { isDeviceOnly = false } = {}) {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.teardown(() => void server.close());
  const { privateKey } = await generateKeyPair("ES256", { extractable: true });
  const state = {
    issuer: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    /** The groups of each account. */
    accounts: new Map([["ann", ["staff", "ops"]]]),
    isDown: false,
    refreshes: 0,
  };
  const grants = ["urn:ietf:params:oauth:grant-type:device_code", "refresh_token"];
  const provider = new Provider(state.issuer, {
    clients: [
      {
        client_id: clientId,
        token_endpoint_auth_method: "none",
        id_token_signed_response_alg: "ES256",
        application_type: "native",
        grant_types: isDeviceOnly ? grants : [...grants, "authorization_code"],
        response_types: isDeviceOnly ? [] : ["code"],
        redirect_uris: isDeviceOnly ? [] : ["http://127.0.0.1:7949/callback"],
      },
    ],
    jwks: { keys: [await exportJWK(privateKey)] },
    // The library prints a warning for each of these settings that is left at its default.
    adapter: createStore,
    renderError: (context, error) => {
      context.body = error;
    },
    features: {
      devInteractions: { enabled: false },
      deviceFlow: {
        enabled: true,
        userCodeConfirmSource: (context, form) => {
          context.body = form;
        },
        successSource: (context) => {
          context.body = "signed in";
        },
      },
    },
    ttl: {
      AccessToken: hourSeconds,
      DeviceCode: hourSeconds / 6,
      Grant: fortnightSeconds,
      IdToken: hourSeconds,
      Interaction: hourSeconds,
      RefreshToken: fortnightSeconds,
      Session: fortnightSeconds,
    },
    claims: { openid: ["sub"], email: ["email", "email_verified"], groups: ["groups"] },
    // Puts the claims of all scopes into the ID token.
    conformIdTokenClaims: false,
    findAccount: (_, accountId) => {
      const groups = state.accounts.get(accountId);
      const email = { email: `${accountId}@example.com`, email_verified: true };
      return groups && { accountId, claims: () => ({ sub: accountId, groups, ...email }) };
    },
  });
  provider.use(async (context, next) => {
    if (state.isDown) context.throw(503, { expose: true });
    await next();
    // Clients poll every five seconds by default.
    if (context.path === "/device/auth") Object.assign(Object(context.body), { interval: 0.1 });
  });
  provider.on("refresh_token.consumed", () => {
    state.refreshes += 1;
  });
  const serveProvider = provider.callback();
  server.on("request", (request, response) => {
    if (request.url?.startsWith("/interaction/")) void serveSignIn(provider, request, response);
    else void serveProvider(request, response);
  });
  return state;
}

/** A form that signs in any account, and grants the client all that it asks for. */
async function serveSignIn(provider: Provider, request: IncomingMessage, response: ServerResponse) {
  if (request.method === "GET") {
    const fields = '<input name="login"><button>Sign in</button>';
    response.setHeader("content-type", "text/html");
    return void response.end(`<form method="post" action="${request.url}">${fields}</form>`);
  }
  const accountId = new URLSearchParams(await text(request)).get("login") ?? "";
  const { params } = await provider.interactionDetails(request, response);
  const grant = new provider.Grant({ accountId, clientId });
  grant.addOIDCScope(String(params["scope"]));
  const result = { login: { accountId }, consent: { grantId: await grant.save() } };
  await provider.interactionFinished(request, response, result);
}

/** Keeps one kind of the provider's records in memory. */
function createStore(): Adapter {
  const records = new Map<string, AdapterPayload>();
  return {
    upsert: async (id, record) => void records.set(id, record),
    find: async (id) => records.get(id),
    findByUid: async (uid) => records.values().find((record) => record.uid === uid),
    findByUserCode: async (code) => records.values().find((record) => record.userCode === code),
    consume: async (id) => {
      records.set(id, { ...records.get(id), consumed: Math.floor(Date.now() / 1_000) });
    },
    destroy: async (id) => void records.delete(id),
    revokeByGrantId: async (grantId) => {
      for (const [id, record] of records) if (record.grantId === grantId) records.delete(id);
    },
  };
}

export function findUrl(prompt: string): URL {
  return new URL(/open (\S+)/.exec(prompt)?.[1] ?? "");
}

/** Does what a browser does with the URL that `skein login` prints: submits each form. */
export async function approveSignIn(prompt: string, account: string): Promise<void> {
  const cookies = new Map<string, string>();
  let url = findUrl(prompt);
  let body: URLSearchParams | null = null;
  for (;;) {
    const headers = { cookie: [...cookies.values()].join("; ") };
    const method: string = body === null ? "GET" : "POST";
    const response: Response = await fetch(url, { method, body, headers, redirect: "manual" });
    for (const line of response.headers.getSetCookie())
      cookies.set(line.slice(0, line.indexOf("=")), line.slice(0, line.indexOf(";")));
    const page = await response.text();
    if (response.status >= 400) throw new Error(`${url.pathname}: ${response.status} ${page}`);
    const location = response.headers.get("location");
    const next = location ?? /<form[^>]* action="([^"]+)"/.exec(page)?.[1];
    if (next === undefined) return;
    url = new URL(next, url);
    body = location === null ? new URLSearchParams({ login: account }) : null;
    for (const [, name = "", value = ""] of page.matchAll(/"hidden" name="(\w+)" value="([^"]*)"/g))
      body?.set(name, value);
  }
}
