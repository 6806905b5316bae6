// Stand-ins for the providers of the manual. Each approves every sign-in, and differs from the
// standard where that provider's source or documentation does.

import { hash } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { text } from "node:stream/consumers";
import type { TestScope } from "../../e2e/directory.ts";
import { CiIssuer, type Claims } from "./ci-issuer.ts";
import { clientId } from "./provider.ts";

export type Behavior = {
  /** In its metadata. */
  readonly scopes: string;
  /** Listed, but not given to this client. */
  readonly foreignScope?: string;
  /** The scope without which it sends no refresh token. */
  readonly refreshScope?: string;
  readonly clientSecret?: string;
  /** `refused` when it starts, and `blocked` when the person signs in. */
  readonly device: "allowed" | "absent" | "refused" | "blocked";
  /** How it responds if the client lacks the redirect URI. The default is status 400. */
  readonly unknownRedirect?: "after sign-in" | "at connector" | "error page";
  readonly forbidsConsentPrompt?: true;
  readonly metadata?: Claims;
  /** The claims that each scope adds to the ID token. */
  readonly claims: Readonly<Record<string, Claims>>;
};

const email = "ann@example.com";
const verified = { email, email_verified: true };
const profile = { preferred_username: "ann" };

export const behaviors = {
  // A client of the type "Desktop app".
  Google: {
    scopes: "openid email profile",
    clientSecret: "not-confidential",
    device: "refused",
    claims: { email: { ...verified, hd: "example.com" } },
  },
  // entra-docs: id-token-claims-reference.md. The tenant lets only admins consent.
  "Entra ID": {
    scopes: "openid profile email offline_access",
    refreshScope: "offline_access",
    device: "blocked",
    unknownRedirect: "after sign-in",
    forbidsConsentPrompt: true,
    metadata: { cloud_instance_name: "microsoftonline.com" },
    claims: { openid: { roles: ["shop"] }, email: { email }, profile },
  },
  // config/initializers/doorkeeper_openid_connect.rb
  GitLab: {
    scopes: "api read_user openid profile email",
    foreignScope: "api",
    device: "absent",
    claims: { openid: { groups_direct: ["acme/shop"] }, email: verified },
  },
  // AuthorizationEndpoint.java, DeviceEndpoint.java and GroupMembershipMapper.java
  Keycloak: {
    scopes: "openid offline_access email profile groups",
    foreignScope: "groups",
    device: "allowed",
    claims: { openid: { groups: ["/shop"] }, email: verified },
  },
  // blueprints/system/providers-oauth2.yaml and providers/oauth2/views/token.py
  Authentik: {
    scopes: "openid email profile offline_access",
    refreshScope: "offline_access",
    device: "allowed",
    claims: { email: { email, email_verified: false }, profile: { ...profile, groups: ["shop"] } },
  },
  // server/authflow/authorize.go and server/discovery/discovery.go
  Dex: {
    scopes: "openid email groups profile offline_access",
    refreshScope: "offline_access",
    device: "allowed",
    unknownRedirect: "at connector",
    claims: { email: verified, groups: { groups: ["shop"] } },
  },
  // backend/internal/oidc/authorization_handler.go and discovery_handler.go
  "Pocket ID": {
    scopes: "openid profile email groups offline_access",
    device: "allowed",
    unknownRedirect: "error page",
    metadata: { authorization_response_iss_parameter_supported: true },
    claims: { email: { email, email_verified: false }, profile, groups: { groups: ["shop"] } },
  },
  // routers/web/auth/oauth.go and templates/user/auth/oidc_wellknown.tmpl
  Forgejo: {
    scopes: "openid profile email groups",
    device: "absent",
    claims: { email: verified, groups: { groups: ["acme", "acme:shop"] } },
  },
} as const satisfies Record<string, Behavior>;

type Reply = { readonly status: number; readonly body?: object; readonly location?: string };

function refuse(error: string, status = 400): Reply {
  return { status, body: { error } };
}

export class StandIn {
  /** Whether the client has the redirect URI of the manual. */
  hasRedirect = true;
  /** The kind of each grant that has got tokens, such as `authorization_code`. */
  readonly grants: string[] = [];
  readonly issuer: string;
  readonly #signer: CiIssuer;
  readonly #behavior: Behavior;
  /** The request of each sign-in. Its index is its code, and its refresh token. */
  readonly #requests: URLSearchParams[] = [];

  private constructor(signer: CiIssuer, behavior: Behavior) {
    this.issuer = signer.url;
    this.#signer = signer;
    this.#behavior = behavior;
  }

  static async start(t: Pick<TestScope, "teardown">, behavior: Behavior): Promise<StandIn> {
    const signer = await CiIssuer.start(t, "RS256");
    const standIn = new StandIn(signer, behavior);
    const server = createServer(async (request, response) => {
      const url = new URL(request.url ?? "", `http://${request.headers.host}`);
      const fields = new URLSearchParams(url.search || (await text(request)));
      const { status, body, location } = await standIn.#respond(url, fields);
      response.writeHead(status, {
        "content-type": "application/json",
        ...(location && { location }),
      });
      response.end(JSON.stringify(body));
    });
    t.teardown(() => void server.close());
    await once(server.listen(0, "127.0.0.1"), "listening");
    const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    signer.metadata = {
      authorization_endpoint: `${origin}/authorize`,
      token_endpoint: `${origin}/token`,
      device_authorization_endpoint: behavior.device === "absent" ? undefined : `${origin}/device`,
      scopes_supported: behavior.scopes.split(" "),
      ...behavior.metadata,
    };
    return standIn;
  }

  async #respond(url: URL, fields: URLSearchParams): Promise<Reply> {
    const { pathname, origin } = url;
    if (pathname === "/authorize" && this.#behavior.unknownRedirect === "at connector")
      return { status: 302, location: `/connector?${fields}` };
    if (pathname === "/authorize" || pathname === "/connector") return this.#authorize(fields);
    if (pathname === "/device") return this.#startDevice(fields, origin);
    if (pathname === "/token") return await this.#issueTokens(fields);
    return { status: 200 };
  }

  #findError(fields: URLSearchParams): string | undefined {
    const { scopes, foreignScope, forbidsConsentPrompt } = this.#behavior;
    const allowed = scopes.split(" ").filter((each) => each !== foreignScope);
    if (listScopes(fields).some((each) => !allowed.includes(each))) return "invalid_scope";
    if (fields.get("code_challenge_method") !== "S256") return "invalid_request";
    return forbidsConsentPrompt && fields.get("prompt") === "consent" ? "access_denied" : undefined;
  }

  #authorize(fields: URLSearchParams): Reply {
    const { unknownRedirect, metadata = {} } = this.#behavior;
    const target = new URL(fields.get("redirect_uri") ?? "");
    if (!this.hasRedirect || !/^http:\/\/127\.0\.0\.1:\d+\/callback$/.test(target.href)) {
      if (unknownRedirect === "error page") return { status: 302, location: "/page?error=Invalid" };
      return { status: unknownRedirect === "after sign-in" ? 200 : 400 };
    }
    const error = this.#findError(fields);
    if (error === undefined) target.searchParams.set("code", this.#remember(fields));
    else target.searchParams.set("error", error);
    target.searchParams.set("state", fields.get("state") ?? "");
    if ("authorization_response_iss_parameter_supported" in metadata)
      target.searchParams.set("iss", this.issuer);
    return { status: 302, location: target.href };
  }

  #startDevice(fields: URLSearchParams, origin: string): Reply {
    if (this.#behavior.device === "refused") return refuse("invalid_client", 401);
    const error = this.#findError(fields);
    if (error !== undefined) return refuse(error);
    const codes = { device_code: this.#remember(fields), user_code: "ABCD" };
    const times = { expires_in: 600, interval: 0.01 };
    return { status: 200, body: { ...codes, ...times, verification_uri: `${origin}/page` } };
  }

  #remember(fields: URLSearchParams): string {
    return String(this.#requests.push(fields) - 1);
  }

  async #issueTokens(fields: URLSearchParams): Promise<Reply> {
    const { clientSecret = null, device, refreshScope = "openid", claims } = this.#behavior;
    if (fields.get("client_secret") !== clientSecret) return refuse("invalid_client", 401);
    const grant = fields.get("grant_type")?.split(":").at(-1) ?? "";
    if (grant === "device_code" && device === "blocked") return refuse("access_denied");
    const code = fields.get("code") ?? fields.get("device_code") ?? fields.get("refresh_token");
    const request = this.#requests[Number(code)];
    if (request === undefined) return refuse("invalid_grant");
    const challenge = hash("sha256", fields.get("code_verifier") ?? "", "base64url");
    if (grant !== "refresh_token" && challenge !== request.get("code_challenge"))
      return refuse("invalid_grant");
    this.grants.push(grant);
    const scopes = listScopes(request);
    const common = { sub: "7", aud: clientId, nonce: request.get("nonce") ?? undefined };
    const payload = Object.assign(common, ...scopes.map((scope) => claims[scope]));
    const tokens = { access_token: "unused", id_token: await this.#signer.sign(payload) };
    const refresh_token = scopes.includes(refreshScope) ? code : undefined;
    return { status: 200, body: { ...tokens, token_type: "Bearer", refresh_token } };
  }
}

function listScopes(fields: URLSearchParams): readonly string[] {
  return fields.get("scope")?.split(" ") ?? [];
}
