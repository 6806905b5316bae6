// An issuer on loopback that signs the ID tokens of CI jobs.

import { once } from "node:events";
import { createServer, type IncomingMessage } from "node:http";
import type { AddressInfo } from "node:net";
import { exportJWK, generateKeyPair, type JWTHeaderParameters, SignJWT } from "jose";
import type { TestScope } from "../../e2e/directory.ts";

export type Claims = Readonly<Record<string, unknown>>;

/** The claims of the example in GitHub's "OpenID Connect" page, for a push to main. */
export const githubClaims = {
  jti: "example-id",
  sub: "repo:octo-org/octo-repo:ref:refs/heads/main",
  ref: "refs/heads/main",
  ref_type: "branch",
  sha: "example-sha",
  repository: "octo-org/octo-repo",
  repository_id: "74",
  repository_owner: "octo-org",
  repository_owner_id: "65",
  repository_visibility: "private",
  actor: "octocat",
  actor_id: "12",
  run_id: "example-run-id",
  run_number: "10",
  run_attempt: "2",
  runner_environment: "github-hosted",
  workflow: "deploy",
  workflow_ref: "octo-org/octo-repo/.github/workflows/deploy.yaml@refs/heads/main",
  job_workflow_ref: "octo-org/octo-repo/.github/workflows/deploy.yaml@refs/heads/main",
  head_ref: "",
  base_ref: "",
  event_name: "push",
};

/** The claims of the example in GitLab's "ID tokens" page, for a push to main. */
export const gitlabClaims = {
  jti: "example-id",
  sub: "project_path:my-group/my-project:ref_type:branch:ref:main",
  namespace_id: "72",
  namespace_path: "my-group",
  project_id: "20",
  project_path: "my-group/my-project",
  user_id: "1",
  user_login: "sample-user",
  user_email: "sample-user@example.com",
  user_identities: [{ provider: "github", extern_uid: "2435223452345" }],
  pipeline_id: "574",
  pipeline_source: "push",
  job_id: "302",
  ref: "main",
  ref_type: "branch",
  ref_path: "refs/heads/main",
  ref_protected: "true",
  runner_id: 1,
  runner_environment: "self-hosted",
  sha: "example-sha",
};

export async function createKey(kid: string, alg = "RS256") {
  const { publicKey, privateKey } = await generateKeyPair(alg);
  return { kid, alg, privateKey, jwk: { ...(await exportJWK(publicKey)), kid, use: "sig" } };
}

type Key = Awaited<ReturnType<typeof createKey>>;

export class CiIssuer {
  url = "";
  /** The issuer publishes all keys, and signs with the first. */
  keys: readonly [Key, ...Key[]];
  /** Overrides fields of its discovery document. */
  metadata: Claims = {};
  isDown = false;
  readonly requests: string[] = [];
  readonly #jobs = new Map<string, Claims>();

  private constructor(key: Key) {
    this.keys = [key];
  }

  static async start(t: Pick<TestScope, "teardown">, alg = "ES256"): Promise<CiIssuer> {
    const issuer = new CiIssuer(await createKey("first", alg));
    const server = createServer(async (request, response) => {
      const body = await issuer.#respond(request);
      response.writeHead(body === undefined ? 503 : 200).end(JSON.stringify(body));
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    t.teardown(() => void server.close());
    issuer.url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
    return issuer;
  }

  async sign(claims: Claims, header: Partial<JWTHeaderParameters> = {}, key = this.keys[0]) {
    const iat = Math.floor(Date.now() / 1_000);
    return await new SignJWT({ iss: this.url, iat, nbf: iat - 5, exp: iat + 3_600, ...claims })
      .setProtectedHeader({ typ: "JWT", alg: key.alg, kid: key.kid, ...header })
      .sign(key.privateKey);
  }

  /** Returns the variables with which a job on GitHub Actions requests a token with these claims. */
  startJob(claims: Claims) {
    const secret = `job-${this.#jobs.size}`;
    this.#jobs.set(`Bearer ${secret}`, claims);
    return {
      ACTIONS_ID_TOKEN_REQUEST_URL: `${this.url}/idtoken?api-version=2.0`,
      ACTIONS_ID_TOKEN_REQUEST_TOKEN: secret,
    };
  }

  async #respond({ url = "", headers }: IncomingMessage): Promise<object | undefined> {
    const { pathname, searchParams } = new URL(url, this.url);
    this.requests.push(pathname);
    if (this.isDown) return undefined;
    if (pathname === "/keys") return { keys: this.keys.map(({ jwk }) => jwk) };
    if (pathname === "/.well-known/openid-configuration")
      return { issuer: this.url, jwks_uri: `${this.url}/keys`, ...this.metadata };
    const claims = this.#jobs.get(headers.authorization ?? "");
    if (claims === undefined) return undefined;
    return { value: await this.sign({ ...claims, aud: searchParams.get("audience") }) };
  }
}
