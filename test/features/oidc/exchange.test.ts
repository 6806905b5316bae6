import { SignJWT, UnsecuredJWT } from "jose";
import t, { type Test } from "tap";
import { handlerEntries } from "../../../src/api/server/handler.ts";
import { fetchIntervalMs, keysMaxAgeMs } from "../../../src/features/oidc/io/issuer-keys.ts";
import { exchangeLimits, TokenExchange } from "../../../src/features/oidc/io/token-exchange.ts";
import { codeOf, messageOf } from "../../../src/lib/index.ts";
import { formatOidcAuthor } from "../../../src/model/state/authority.ts";
import { caFingerprint } from "../../../src/transport/io/pki/credentials.ts";
import { declaredHandlers } from "../../api/handlers.ts";
import { createCredentials } from "../../api/tls-listener.ts";
import { CiIssuer, type Claims, createKey, githubClaims, gitlabClaims } from "./ci-issuer.ts";
import { signal, startNode, toClaims } from "./harness.ts";

const refused = { code: "unauthorized", reason: "id_token_refused" };
const tokenRefused = { code: "unauthorized", reason: "token_refused" };
const nowSeconds = () => Math.floor(Date.now() / 1_000);

/** A node that lets the branch main of one repository deploy to `shop`. */
async function setUp(t: Test, alg?: string) {
  const [node, issuer] = await Promise.all([startNode(t), CiIssuer.start(t, alg)]);
  const claims = toClaims({ repository_id: "74", ref: "refs/heads/main" });
  const rule = { issuer: issuer.url, claims, namespaces: ["shop"] };
  await node.setRule("main", rule);
  const good = { ...githubClaims, aud: node.fingerprint };
  const exchange = async (more: Claims = {}) =>
    await node.exchange(await issuer.sign({ ...good, ...more }));
  const lastDetails = () => node.audit.at(-1)?.details.join("\n");
  return { node, issuer, rule, good, exchange, lastDetails };
}

t.test("a job on GitHub gets the rule's rights, under its workflow's name", async (t) => {
  const { node, issuer, exchange } = await setUp(t, "RS256");
  t.strictSame(node.audit.at(-1)?.details, [
    ...["role deploy", "namespaces shop", `issuer ${issuer.url}`],
    ...["claim repository_id=74", "claim ref=refs/heads/main"],
  ]);
  const client = node.connect((await exchange()).token);
  const name = githubClaims.workflow_ref;
  const { role, namespaces, ...me } = await client.call("whoami", { signal });
  t.strictSame([role, namespaces, me.name], ["deploy", ["shop"], name]);
  t.has(node.audit.at(-1), { action: "create", by: { tokenId: "oidc", tokenName: name } });
  t.match(node.audit.at(-1)?.details.join(), "trust rule main,for 1h");
  await t.rejects(client.call("listTrustRules", { signal }), { code: "forbidden" });
  node.advance(3_600_000);
  await t.rejects(client.call("whoami", { signal }), { message: /has expired/ });
});

t.test("a job on GitLab is named by its project and branch; a tag is no branch", async (t) => {
  const { node, issuer } = await setUp(t);
  const claims = toClaims({ project_id: "20", ref_path: "refs/heads/main", runner_id: "1" });
  await node.setRule("gitlab", { issuer: issuer.url, claims });
  const job = { ...gitlabClaims, aud: node.fingerprint };
  t.has(await node.exchange(await issuer.sign(job)), { name: gitlabClaims.sub, role: "deploy" });
  const tag = { ...job, ref_type: "tag", ref_path: "refs/tags/main" };
  await t.rejects(node.exchange(await issuer.sign(tag)), refused);
});

t.test("each bad token is refused, with its reason in the audit log", async (t) => {
  const { node, issuer, good, lastDetails } = await setUp(t);
  const [stranger, second] = await Promise.all([CiIssuer.start(t), CiIssuer.start(t)]);
  await node.setRule("second", { issuer: second.url, claims: toClaims({ project_id: "20" }) });
  const sign = (more: Claims) => issuer.sign({ ...good, ...more });
  const payload = { ...good, iss: issuer.url, iat: nowSeconds(), exp: nowSeconds() + 600 };
  const publicKey = Buffer.from(JSON.stringify(issuer.keys[0].jwk));
  const hmac = new SignJWT(payload).setProtectedHeader({ alg: "HS256", kid: "first" });
  const [header, , signature] = (await sign({ ref: "refs/heads/topic" })).split(".");
  const altered = [header, (await sign({})).split(".")[1], signature].join(".");
  const unknownKey = await createKey("other", "ES256");
  const cases: Readonly<Record<string, readonly [token: string, reason: RegExp]>> = {
    issuer: [await stranger.sign(good), /^no trust rule has its issuer "http/],
    "another rule's issuer": [
      await second.sign(good),
      /^rule second: project_id is missing, [^\n]*$/,
    ],
    audience: [await sign({ aud: "octo-org" }), /the audience is "octo-org", not [0-9a-f]{64}$/],
    "no audience": [await sign({ aud: undefined }), /the audience is missing/],
    algorithm: [await hmac.sign(publicKey), /algorithm "HS256" is not accepted/],
    key: [await issuer.sign(good, {}, unknownKey), /matches no key .*"other"/],
    "altered claims": [altered, /matches no key .*"first"/],
    branch: [await sign({ ref: "refs/heads/main2" }), /ref is "refs\/heads\/main2", not/],
    repository: [await sign({ repository_id: "75" }), /repository_id is "75", not "74"/],
    "nested claim": [await sign({ repository_id: [["74"]] }), /repository_id is \[\["74"/],
    expired: [await sign({ exp: nowSeconds() - 120 }), /^it has expired$/],
    "no expiry": [await sign({ exp: undefined }), /missing required .*exp/],
    "no subject": [await sign({ sub: undefined }), /missing required .*sub/],
    "not yet valid": [await sign({ nbf: nowSeconds() + 3_000 }), /nbf/],
    unsigned: [new UnsecuredJWT(payload).encode(), /^it is not signed$/],
    "access token": [await issuer.sign(good, { typ: "at+jwt" }), /its type "at\+jwt"/],
    malformed: ["a.b.c", /not a JSON Web Token/],
  };
  for (const [what, [token, reason]] of Object.entries(cases)) {
    node.advance(fetchIntervalMs);
    const error = await node.exchange(token).catch((each: unknown) => each);
    t.has(error, refused, what);
    t.notMatch(messageOf(error), /"74"|rule main/, `${what}: the response quotes no rule`);
    t.equal(node.audit.at(-1)?.action, "refuse");
    t.match(lastDetails(), reason, what);
  }
  t.equal(node.state.get().tokens.size, 1, "only the admin's token exists");
  t.strictSame(stranger.requests, [], "a token cannot make the node call its issuer");
  t.notMatch(JSON.stringify(node.audit), /eyJ/, "no token is recorded");
});

t.test("a person's token must be fresh, for this client, and its email verified", async (t) => {
  const { node, issuer, lastDetails } = await setUp(t);
  const email = "ann@example.com";
  await node.setRule("ann", { issuer: issuer.url, clientId: "cli", claims: toClaims({ email }) });
  const exchange = async (more: Claims) =>
    await node.exchange(await issuer.sign({ sub: "7", aud: "cli", email, ...more }));
  t.has(await exchange({ email_verified: true }), { name: email });
  t.has(await exchange({ xms_edov: true }), { name: email }, "as Entra ID says it");
  for (const [more, reason] of [
    [{ aud: node.fingerprint }, /rule ann: the audience is/],
    [{ aud: ["cli", "wiki"], azp: "wiki" }, /issued to the client "wiki"/],
    [{ iat: nowSeconds() - 900 }, /issued too long ago/],
    [{ email_verified: false }, /not marked as verified/],
    [{ email_verified: "false", sub: "8" }, /not marked as verified/],
    [{ xms_edov: false, sub: "9" }, /not marked as verified/],
    [{ sub: "10" }, /not marked as verified/],
  ] as const) {
    await t.rejects(exchange(more), refused);
    t.match(lastDetails(), reason);
  }
  t.equal(node.audit.at(-1)?.by.tokenName, "10", "an unverified address names nobody");
  t.strictSame(await node.anonymous.call("listProviders", { signal }), [
    { issuer: issuer.url, clientId: "cli" },
  ]);
});

t.test("a stored rule admits nobody by a name that people can choose", async (t) => {
  const { node, issuer, lastDetails } = await setUp(t);
  const person = { groups: "staff", preferred_username: "ann" };
  const rule = { issuer: issuer.url, clientId: "cli", claims: toClaims(person) };
  const spec = { ...rule, role: "admin", ttlMs: 60_000 } as const;
  await node.submit({ kind: "put_automation", record: { kind: "trustRule", name: "ann", spec } });
  await t.rejects(node.exchange(await issuer.sign({ ...person, sub: "8", aud: "cli" })), refused);
  t.match(lastDetails(), /rule ann: claims: people can choose their preferred_username/);
});

t.test("the audit log says when the provider has left the groups out", async (t) => {
  const { node, issuer, lastDetails } = await setUp(t);
  const claims = toClaims({ groups: "ops" });
  await node.setRule("ops", { issuer: issuer.url, clientId: "cli", claims });
  const idToken = await issuer.sign({ sub: "7", aud: "cli", _claim_names: { groups: "src1" } });
  await t.rejects(node.exchange(idToken), refused);
  t.match(lastDetails(), /rule ops: the provider has left groups out .* Require roles instead/);
});

t.test("a rule for people admits no CI job, whatever its audience and groups", async (t) => {
  const { node, issuer, lastDetails } = await setUp(t);
  const claims = toClaims({ groups_direct: "ops" });
  await node.setRule("ops", { issuer: issuer.url, clientId: "cli", claims, role: "admin" });
  const person = { sub: "7", aud: "cli", groups_direct: ["ops"] };
  t.has(await node.exchange(await issuer.sign(person)), { role: "admin" });
  for (const job of [gitlabClaims, githubClaims]) {
    await t.rejects(node.exchange(await issuer.sign({ ...job, ...person })), refused);
    t.match(lastDetails(), /rule ops: it is a CI job's token/);
  }
});

t.test("a name has no control characters, and fits into a token", async (t) => {
  const { exchange } = await setUp(t);
  const { name } = await exchange({ workflow_ref: `a\n\x1b[2J${"b".repeat(400)}` });
  t.match(name, /^a [ -~]{254}$/);
});

t.test("a lower rule's namespaces never get a higher rule's role", async (t) => {
  const { node, rule, exchange } = await setUp(t);
  await node.setRule("read", { ...rule, role: "viewer", namespaces: undefined });
  await node.setRule("previews", { ...rule, namespaces: ["pr-*"], ttlMs: 60_000 });
  const { role, namespaces, ttlMs } = await exchange();
  t.strictSame([role, namespaces, ttlMs], ["deploy", ["pr-*", "shop"], 60_000]);
});

t.test("changing or removing a rule ends its tokens, and no others", async (t) => {
  const { node, issuer, rule, exchange } = await setUp(t);
  await node.setRule("other", { issuer: issuer.url, claims: toClaims({ repository_id: "75" }) });
  const whoami = ({ token }: { token: string }) => node.connect(token).call("whoami", { signal });
  const [first, other] = [await exchange(), await exchange({ repository_id: "75" })];
  await node.setRule("main", rule);
  await t.resolves(whoami(first), "setting the same rule again changes nothing");
  await node.setRule("main", { ...rule, role: "viewer" });
  await t.rejects(whoami(first), tokenRefused);
  const second = await exchange();
  await node.removeRule("main");
  await t.rejects(whoami(second), tokenRefused);
  await t.rejects(exchange(), refused);
  await t.resolves(whoami(other));
});

t.test("an open rule is refused, and admits nobody if a restore has brought it", async (t) => {
  const { node, issuer, exchange, lastDetails } = await setUp(t);
  await t.rejects(node.setRule("open", { issuer: issuer.url }), { code: "invalid" });
  const spec = { issuer: issuer.url, claims: toClaims({}), role: "admin", ttlMs: 60_000 } as const;
  await node.submit({ kind: "put_automation", record: { kind: "trustRule", name: "open", spec } });
  await t.rejects(exchange({ repository_id: "75" }), refused);
  t.match(lastDetails(), /rule open: .*not yours/);
});

t.test("a provider's new key is accepted, and a withdrawn one is not for long", async (t) => {
  const { node, issuer, good, exchange } = await setUp(t);
  await exchange();
  await exchange();
  t.equal(issuer.requests.length, 2, "the metadata and the keys are fetched once");
  issuer.keys = [await createKey("second", "ES256")];
  node.advance(fetchIntervalMs);
  await t.resolves(exchange());
  const withdrawn = await issuer.sign(good);
  issuer.keys = [await createKey("third", "ES256")];
  node.advance(keysMaxAgeMs);
  await t.rejects(node.exchange(withdrawn), refused);
});

t.test("a job may use either fingerprint during a rotation of the cluster key", async (t) => {
  const { node, exchange } = await setUp(t);
  const { caPem, clusterPublicKey } = await createCredentials("c1");
  const aud = caFingerprint(caPem);
  await t.rejects(exchange({ aud }), refused);
  const otherRoots = [{ generation: 1, caPem, clusterPublicKey }];
  node.credentials.set({ ...node.credentials.get(), otherRoots });
  await t.resolves(exchange({ aud }));
  await t.resolves(exchange());
});

t.test("a provider that is down or misconfigured locks out no holder of a token", async (t) => {
  const { node, issuer, exchange, lastDetails } = await setUp(t);
  const holder = node.connect((await exchange()).token);
  const { port } = new URL(issuer.url);
  for (const [fault, reason] of [
    [{ isDown: true }, /responded with status 503/],
    [{ metadata: { issuer: "https://other.test" } }, /is for the issuer "https:\/\/other.test"/],
    [{ metadata: { jwks_uri: `http://[::ffff:127.0.0.1]:${port}/keys` } }, /is no https:\/\/ URL/],
  ] as const) {
    Object.assign(issuer, { isDown: false, metadata: {} }, fault);
    node.advance(keysMaxAgeMs);
    await t.rejects(exchange(), { code: "unreachable", message: /use an ordinary token/ });
    t.match(lastDetails(), reason);
    await t.resolves(node.admin.call("listTokens", { signal }));
    await t.resolves(holder.call("whoami", { signal }));
  }
  issuer.metadata = {};
  node.advance(fetchIntervalMs);
  await t.resolves(exchange());
});

t.test("exchanges and their audit records are rate-limited", async (t) => {
  const { node, issuer, good } = await setUp(t);
  // The limits get no time to refill.
  const clock = { ...node.context.clock, monotonic: () => 0 };
  const exchange = new TokenExchange({ ...node.context, clock, signal });
  const repeat = async (count: number, token: string, from: (turn: number) => string) => {
    const codes: string[] = [];
    for (let turn = 0; turn < count; turn += 1) {
      const caller = { author: formatOidcAuthor(), from: from(turn), signal };
      codes.push(
        await exchange.exchange(token, caller).then(
          () => "ok",
          (error) => codeOf(error) ?? "",
        ),
      );
    }
    return codes;
  };
  const countRefusals = () => node.audit.filter(({ action }) => action === "refuse").length;
  const { perAddress, perSubject, recordedRefusals } = exchangeLimits;

  const oneAddress = await repeat(perAddress.burst + 1, "junk", () => "192.0.2.1");
  t.equal(oneAddress.indexOf("busy"), perAddress.burst);
  t.equal(countRefusals(), 1, "a repeated refusal is recorded once");

  await repeat(recordedRefusals.burst + 20, "junk", (turn) => `198.51.100.${turn}`);
  t.equal(countRefusals(), recordedRefusals.burst);
  await repeat(1, await issuer.sign({ ...good, ref: "refs/heads/topic" }), () => "192.0.2.2");
  t.strictSame(node.audit.at(-1)?.details, [
    "earlier refusals without a record: 21",
    'rule main: ref is "refs/heads/topic", not "refs/heads/main"',
  ]);

  const token = await issuer.sign(good);
  const oneSubject = await repeat(perSubject.burst + 1, token, (turn) => `203.0.113.${turn}`);
  t.equal(oneSubject.indexOf("busy"), perSubject.burst);
  const otherSubject = await issuer.sign({ ...good, sub: "other" });
  t.strictSame(await repeat(1, otherSubject, () => "192.0.2.2"), ["ok"]);
});

t.test("only two routes need no token, and they trust nothing of the request", async (t) => {
  const open = handlerEntries(await declaredHandlers()).filter(
    ([, { permission }]) => permission.role === "anyone",
  );
  t.strictSame(open.map(([name]) => name).sort(), ["exchangeToken", "listProviders"]);

  const { node, issuer, good } = await setUp(t);
  await t.rejects(node.anonymous.call("listTrustRules", { signal }), tokenRefused);
  await t.rejects(node.exchange("a".repeat(70_000)), { code: "too_large" });
  const send = async (method: string, path: string, proof: string, body?: string) => {
    const request = { method, path, body, proof, signal, onSent: () => undefined };
    const { status, lines } = await node.anonymous.transport.send(request);
    await Array.fromAsync(lines);
    return status;
  };
  const body = JSON.stringify({ idToken: await issuer.sign(good) });
  t.equal(await send("POST", "/v1/oidc/token", "gone.x", body), 200, "an old token is ignored");
  const [adminId] = node.state.get().tokens.keys();
  t.equal(await send("POST", "/v1/oidc/token", `${adminId}.x`, '{"idToken":"junk"}'), 401);
  t.has(node.audit.at(-1)?.by, { tokenId: "oidc", tokenName: "unverified" });
  t.equal(await send("GET", "/v1/tokens", await issuer.sign(good)), 401, "an ID token is no token");

  await node.removeRule("main");
  const recorded = node.audit.length;
  await t.rejects(node.exchange("x"), { ...refused, message: /has no trust rule/ });
  t.equal(node.audit.length, recorded, "a cluster without rules records nothing");
});
